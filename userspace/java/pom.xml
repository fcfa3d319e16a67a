<?xml version="1.0" encoding="UTF-8"?>
<!-- Describes the jar to Maven and Gradle. The jar itself is built by build.sh. -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>sluice</groupId>
  <artifactId>sluice-client</artifactId>
  <version>0.10.0</version>
  <name>Sluice client</name>
  <description>Sends events to a Sluice cluster, and consumes them.</description>
  <licenses>
    <license>
      <name>Apache-2.0</name>
    </license>
  </licenses>
  <dependencies>
    <dependency>
      <groupId>com.google.protobuf</groupId>
      <artifactId>protobuf-java</artifactId>
      <version>3.21.12</version>
    </dependency>
  </dependencies>
</project>
