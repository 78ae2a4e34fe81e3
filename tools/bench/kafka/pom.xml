<?xml version="1.0" encoding="UTF-8"?>
<!-- Kafka's broker and Java client, as published. tools/bench/versus starts them. -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <parent>
    <groupId>fulmar</groupId>
    <artifactId>parent</artifactId>
    <version>0</version>
    <relativePath>../../../tests/interop/agents/pom.xml</relativePath>
  </parent>
  <artifactId>kafka</artifactId>
  <dependencies>
    <dependency>
      <groupId>org.apache.kafka</groupId>
      <artifactId>kafka_2.13</artifactId>
      <version>4.4.0</version>
    </dependency>
    <!-- Kafka asks for an older API, which would not find this logger. -->
    <dependency>
      <groupId>org.slf4j</groupId>
      <artifactId>slf4j-api</artifactId>
      <version>2.0.20</version>
    </dependency>
    <dependency>
      <groupId>org.slf4j</groupId>
      <artifactId>slf4j-simple</artifactId>
      <version>2.0.20</version>
    </dependency>
  </dependencies>
</project>
