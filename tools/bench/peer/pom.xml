<?xml version="1.0" encoding="UTF-8"?>
<!-- The peer that figures are held against: RocketMQ's broker with its gRPC proxy, as published. tools/bench/first_slice starts it. -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <parent>
    <groupId>fulmar</groupId>
    <artifactId>parent</artifactId>
    <version>0</version>
    <relativePath>../../../tests/interop/agents/pom.xml</relativePath>
  </parent>
  <artifactId>peer</artifactId>
  <dependencies>
    <dependency>
      <groupId>org.apache.rocketmq</groupId>
      <artifactId>rocketmq-proxy</artifactId>
      <version>5.3.3</version>
    </dependency>
    <dependency>
      <groupId>org.apache.rocketmq</groupId>
      <artifactId>rocketmq-namesrv</artifactId>
      <version>5.3.3</version>
    </dependency>
    <dependency>
      <groupId>org.apache.rocketmq</groupId>
      <artifactId>rocketmq-tools</artifactId>
      <version>5.3.3</version>
    </dependency>
  </dependencies>
</project>
