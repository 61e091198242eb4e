<?xml version="1.0" encoding="UTF-8"?>
<!-- "mvn install" builds txcoord:txcoord for javax.transaction, and with the classifier "jakarta" for
     jakarta.transaction. The tests need a coordinator and databases, so "contrib/check java" runs them. -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>

  <groupId>txcoord</groupId>
  <artifactId>txcoord</artifactId>
  <version>0.3.0</version>
  <description>A JTA transaction manager that needs no log in the application. It loads libtxcoord.</description>

  <properties>
    <maven.compiler.release>17</maven.compiler.release>
    <maven.test.skip>true</maven.test.skip>
    <project.build.sourceEncoding>UTF-8</project.build.sourceEncoding>
    <jakarta.jar>${project.build.directory}/${project.build.finalName}-jakarta.jar</jakarta.jar>
  </properties>

  <dependencies>
    <dependency>
      <groupId>net.java.dev.jna</groupId>
      <artifactId>jna</artifactId>
      <version>5.13.0</version>
    </dependency>
    <!-- The application brings the API that it uses: javax or jakarta. -->
    <dependency>
      <groupId>org.apache.geronimo.specs</groupId>
      <artifactId>geronimo-jta_1.2_spec</artifactId>
      <version>1.0-alpha-1</version>
      <scope>provided</scope>
    </dependency>
    <dependency>
      <groupId>org.postgresql</groupId>
      <artifactId>postgresql</artifactId>
      <version>42.5.5</version>
      <scope>provided</scope>
    </dependency>
  </dependencies>

  <!-- These are the versions of Debian 12, so Maven also works offline, with a copy of Debian's repository:

       sudo apt-get install libmaven-{resources,compiler,jar,install}-plugin-java
       sudo apt-get install lib{exec,build-helper}-maven-plugin-java
       cp -rL /usr/share/maven-repo ~/maven-repo
       mvn -o -Dmaven.repo.local="$HOME/maven-repo" install -->
  <build>
    <plugins>
      <plugin>
        <artifactId>maven-resources-plugin</artifactId>
        <version>3.3.0</version>
      </plugin>
      <plugin>
        <artifactId>maven-compiler-plugin</artifactId>
        <version>3.10.1</version>
      </plugin>
      <!-- Debian lacks this version. The plugin is bound to no phase, so Maven does not load it. -->
      <plugin>
        <artifactId>maven-surefire-plugin</artifactId>
        <version>2.22.2</version>
        <executions>
          <execution>
            <id>default-test</id>
            <phase>none</phase>
          </execution>
        </executions>
      </plugin>
      <plugin>
        <artifactId>maven-jar-plugin</artifactId>
        <version>3.3.0</version>
      </plugin>
      <plugin>
        <artifactId>maven-install-plugin</artifactId>
        <version>3.1.0</version>
      </plugin>
      <plugin>
        <groupId>org.codehaus.mojo</groupId>
        <artifactId>exec-maven-plugin</artifactId>
        <version>3.1.0</version>
        <executions>
          <execution>
            <phase>package</phase>
            <goals><goal>exec</goal></goals>
            <configuration>
              <executable>${java.home}/bin/java</executable>
              <arguments>
                <argument>Jakarta.java</argument>
                <argument>${project.build.directory}/${project.build.finalName}.jar</argument>
                <argument>${jakarta.jar}</argument>
              </arguments>
            </configuration>
          </execution>
        </executions>
      </plugin>
      <plugin>
        <groupId>org.codehaus.mojo</groupId>
        <artifactId>build-helper-maven-plugin</artifactId>
        <version>3.3.0</version>
        <executions>
          <execution>
            <phase>package</phase>
            <goals><goal>attach-artifact</goal></goals>
            <configuration>
              <artifacts>
                <artifact>
                  <file>${jakarta.jar}</file>
                  <classifier>jakarta</classifier>
                </artifact>
              </artifacts>
            </configuration>
          </execution>
        </executions>
      </plugin>
    </plugins>
  </build>
</project>
