// Moves money from an account in PostgreSQL to one in MariaDB, with Spring.
//
// usage: java -Dcoordinator=ENDPOINT -Dpostgres=JDBC_URL -Dmariadb=JDBC_URL SpringTransfer ACCOUNT AMOUNT

import com.zaxxer.hikari.HikariDataSource;
import javax.transaction.SystemException;
import org.springframework.context.annotation.AnnotationConfigApplicationContext;
import org.springframework.context.annotation.Bean;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.transaction.TransactionSystemException;
import org.springframework.transaction.jta.JtaTransactionManager;
import org.springframework.transaction.support.TransactionTemplate;
import txcoord.OutcomeUnknownException;
import txcoord.TxcTransactionManager;

// The same beans serve @Transactional, if you add @Configuration and @EnableTransactionManagement to this class.
// The example does without them, because they need CGLIB, which does not work in Debian 12's Spring.
public class SpringTransfer {
    @Bean
    TxcTransactionManager txcoord() throws SystemException {
        return new TxcTransactionManager(System.getProperty("coordinator"));
    }

    @Bean
    JtaTransactionManager transactionManager(TxcTransactionManager txcoord) {
        return new JtaTransactionManager(txcoord, txcoord);
    }

    @Bean
    HikariDataSource postgres() {
        return pool(System.getProperty("postgres"));
    }

    @Bean
    HikariDataSource mariadb() {
        return pool(System.getProperty("mariadb"));
    }

    @Bean
    Bank bank(TxcTransactionManager txcoord, JtaTransactionManager transactionManager, HikariDataSource postgres,
            HikariDataSource mariadb) {
        return new Bank(new TransactionTemplate(transactionManager),
                new JdbcTemplate(txcoord.dataSource("bank_pg", postgres)),
                new JdbcTemplate(txcoord.dataSource("bank_my", mariadb)));
    }

    private static HikariDataSource pool(String url) {
        HikariDataSource pool = new HikariDataSource();
        pool.setJdbcUrl(url);
        return pool;
    }

    record Bank(TransactionTemplate transaction, JdbcTemplate from, JdbcTemplate to) {
        void transfer(int account, long amount) {
            transaction.execute(status -> {
                int credited = to.update("UPDATE acct SET bal = bal + ? WHERE id = ?", amount, account);
                int debited = from.update("UPDATE acct SET bal = bal - ? WHERE id = ?", amount, account);
                if (credited != 1 || debited != 1) throw new IllegalArgumentException("no such account");
                return null;
            });
        }
    }

    public static void main(String[] arguments) {
        try (var context = new AnnotationConfigApplicationContext(SpringTransfer.class)) {
            context.getBean(Bank.class).transfer(Integer.parseInt(arguments[0]), Long.parseLong(arguments[1]));
            System.out.println("committed");
        } catch (TransactionSystemException e) {
            if (!(e.getCause() instanceof OutcomeUnknownException unknown)) throw e;
            System.out.println(unknown.getGtrid() + ": outcome unknown: do not repeat it, but ask txctl show");
            System.exit(2);
        }
    }
}
