package shop;

import com.zaxxer.hikari.HikariDataSource;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.boot.context.properties.ConfigurationProperties;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Primary;

/** An ordinary application with two pools. application.properties tells txcoord about them. */
@SpringBootApplication
public class Application {
    @Bean
    @Primary
    @ConfigurationProperties("shop")
    HikariDataSource shopPool() {
        return new HikariDataSource();
    }

    @Bean
    @ConfigurationProperties("billing")
    HikariDataSource billingPool() {
        return new HikariDataSource();
    }

    public static void main(String[] arguments) {
        SpringApplication.run(Application.class, arguments);
    }
}
