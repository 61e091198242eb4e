<?xml version="1.0" encoding="UTF-8"?>
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>

  <parent>
    <groupId>txcoord</groupId>
    <artifactId>txcoord-parent</artifactId>
    <version>0.8.0</version>
  </parent>
  <artifactId>txcoord-junit</artifactId>
  <description>Runs txcoord on an application's test databases.</description>

  <properties>
    <native.part>programs</native.part>
  </properties>

  <dependencies>
    <dependency>
      <groupId>txcoord</groupId>
      <artifactId>txcoord</artifactId>
      <version>${project.version}</version>
    </dependency>
    <dependency>
      <groupId>org.junit.jupiter</groupId>
      <artifactId>junit-jupiter-api</artifactId>
      <version>6.1.3</version>
      <scope>provided</scope>
    </dependency>
  </dependencies>

  <build>
    <plugins>
      <plugin>
        <groupId>org.codehaus.mojo</groupId>
        <artifactId>exec-maven-plugin</artifactId>
      </plugin>
    </plugins>
  </build>
</project>
