<?xml version="1.0" encoding="UTF-8"?>
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>

  <parent>
    <groupId>org.springframework.boot</groupId>
    <artifactId>spring-boot-starter-parent</artifactId>
    <version>4.2.1</version>
    <relativePath/>
  </parent>
  <groupId>example</groupId>
  <artifactId>batches-tests</artifactId>
  <version>1</version>

  <properties>
    <java.version>25</java.version>
    <!-- These are newer than Boot's own choices. -->
    <hibernate.version>7.4.18.Final</hibernate.version>
    <mariadb.version>4.0.0</mariadb.version>
    <postgresql.version>42.7.15</postgresql.version>
  </properties>

  <!-- test_boot.py also runs this project with Boot 3. -->
  <dependencies>
    <dependency>
      <groupId>txcoord</groupId>
      <artifactId>txcoord-spring-boot-starter</artifactId>
      <version>0.8.0</version>
    </dependency>
    <dependency>
      <groupId>org.springframework.boot</groupId>
      <artifactId>spring-boot-starter-data-jpa</artifactId>
    </dependency>
    <dependency>
      <groupId>org.springframework.boot</groupId>
      <artifactId>spring-boot-starter-actuator</artifactId>
    </dependency>
    <dependency>
      <groupId>org.springframework.boot</groupId>
      <artifactId>spring-boot-starter-test</artifactId>
    </dependency>
    <dependency>
      <groupId>org.postgresql</groupId>
      <artifactId>postgresql</artifactId>
    </dependency>
    <dependency>
      <groupId>org.mariadb.jdbc</groupId>
      <artifactId>mariadb-java-client</artifactId>
    </dependency>
  </dependencies>
</project>
