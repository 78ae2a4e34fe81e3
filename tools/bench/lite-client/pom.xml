<?xml version="1.0" encoding="UTF-8"?>
<!-- The official Java client, for tools/bench/channels. It cannot share a class path with the proxy. -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>fulmar.bench</groupId>
  <artifactId>lite-client</artifactId>
  <version>1</version>
  <dependencies>
    <dependency>
      <groupId>org.apache.rocketmq</groupId>
      <artifactId>rocketmq-client-java</artifactId>
      <version>5.2.2</version>
    </dependency>
  </dependencies>
</project>
