<?xml version="1.0" encoding="UTF-8"?>
<!-- A RocketMQ that has lite topics, with its gRPC proxy. tools/bench/channels starts it. -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <parent>
    <groupId>fulmar</groupId>
    <artifactId>parent</artifactId>
    <version>0</version>
    <relativePath>../../../tests/interop/agents/pom.xml</relativePath>
  </parent>
  <artifactId>lite-peer</artifactId>
  <dependencies>
    <dependency>
      <groupId>org.apache.rocketmq</groupId>
      <artifactId>rocketmq-proxy</artifactId>
      <version>5.5.1</version>
    </dependency>
    <dependency>
      <groupId>org.apache.rocketmq</groupId>
      <artifactId>rocketmq-namesrv</artifactId>
      <version>5.5.1</version>
    </dependency>
    <dependency>
      <groupId>org.apache.rocketmq</groupId>
      <artifactId>rocketmq-tools</artifactId>
      <version>5.5.1</version>
    </dependency>
  </dependencies>
</project>
