<?xml version="1.0" encoding="UTF-8"?>
<!-- Only resolves the jars that the agent is compiled and run with; javac does the rest (see install.py). -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <parent>
    <groupId>fulmar</groupId>
    <artifactId>parent</artifactId>
    <version>0</version>
  </parent>
  <artifactId>interop-spring-agent</artifactId>
  <dependencies>
    <dependency>
      <groupId>org.apache.rocketmq</groupId>
      <artifactId>rocketmq-spring-boot-starter</artifactId>
      <version>${classic.version}</version>
    </dependency>
    <dependency>
      <groupId>com.google.code.gson</groupId>
      <artifactId>gson</artifactId>
    </dependency>
  </dependencies>
  <profiles>
    <!-- The starters 2.3.3 to 2.3.6 bring a client that does not wait for the reply to a request. This replaces it, as docs/from-rocketmq.md advises. -->
    <profile>
      <id>own-client</id>
      <activation>
        <property>
          <name>client.version</name>
        </property>
      </activation>
      <dependencies>
        <dependency>
          <groupId>org.apache.rocketmq</groupId>
          <artifactId>rocketmq-client</artifactId>
          <version>${client.version}</version>
        </dependency>
      </dependencies>
    </profile>
  </profiles>
</project>
