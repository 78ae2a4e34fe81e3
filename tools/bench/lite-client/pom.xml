<?xml version="1.0" encoding="UTF-8"?>
<!-- The official Java client, for tools/bench/channels. It cannot share a class path with the proxy. -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <parent>
    <groupId>fulmar</groupId>
    <artifactId>parent</artifactId>
    <version>0</version>
    <relativePath>../../../tests/interop/agents/pom.xml</relativePath>
  </parent>
  <artifactId>lite-client</artifactId>
  <dependencies>
    <dependency>
      <groupId>org.apache.rocketmq</groupId>
      <artifactId>rocketmq-client-java</artifactId>
      <version>5.2.2</version>
    </dependency>
  </dependencies>
</project>
