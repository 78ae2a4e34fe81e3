<?xml version="1.0" encoding="UTF-8"?>
<!-- Only resolves the jars that the agent is compiled and run with; javac does the rest (see install.py, which also says the version of the client). -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <parent>
    <groupId>fulmar</groupId>
    <artifactId>parent</artifactId>
    <version>0</version>
  </parent>
  <artifactId>interop-classic-agent</artifactId>
  <dependencies>
    <dependency>
      <groupId>org.apache.rocketmq</groupId>
      <artifactId>rocketmq-client</artifactId>
      <version>${classic.version}</version>
    </dependency>
    <!-- mqadmin -->
    <dependency>
      <groupId>org.apache.rocketmq</groupId>
      <artifactId>rocketmq-tools</artifactId>
      <version>${classic.version}</version>
    </dependency>
    <dependency>
      <groupId>com.google.code.gson</groupId>
      <artifactId>gson</artifactId>
    </dependency>
  </dependencies>
  <profiles>
    <!-- What signs the calls of clients with credentials; version 5 has it in the client. -->
    <profile>
      <id>version4</id>
      <dependencies>
        <dependency>
          <groupId>org.apache.rocketmq</groupId>
          <artifactId>rocketmq-acl</artifactId>
          <version>${classic.version}</version>
        </dependency>
      </dependencies>
    </profile>
    <!-- The RocketMQ that `fulmar mirror` copies. -->
    <profile>
      <id>server</id>
      <dependencies>
        <dependency>
          <groupId>org.apache.rocketmq</groupId>
          <artifactId>rocketmq-broker</artifactId>
          <version>${classic.version}</version>
        </dependency>
        <dependency>
          <groupId>org.apache.rocketmq</groupId>
          <artifactId>rocketmq-namesrv</artifactId>
          <version>${classic.version}</version>
        </dependency>
      </dependencies>
    </profile>
    <!-- Only version 5 has one. -->
    <profile>
      <id>proxy</id>
      <dependencies>
        <dependency>
          <groupId>org.apache.rocketmq</groupId>
          <artifactId>rocketmq-proxy</artifactId>
          <version>${classic.version}</version>
        </dependency>
      </dependencies>
    </profile>
  </profiles>
</project>
