// SPDX-License-Identifier: Apache-2.0
import com.zaxxer.hikari.HikariDataSource;
import jakarta.transaction.RollbackException;
import java.sql.Connection;
import java.sql.SQLException;
import java.sql.Statement;
import javax.sql.DataSource;
import txcoord.OutcomeUnknownException;
import txcoord.TxcTransactionManager;

/**
 * Makes a transfer for each line of its input, which is an account, and prints the gtrid and the outcome. Arguments:
 * the coordinators, and the URLs of PostgreSQL and MariaDB.
 */
public final class Transfers {
    private static TxcTransactionManager manager;
    private static DataSource pg, my;

    public static void main(String[] arguments) throws Exception {
        manager = new TxcTransactionManager(arguments[0]);
        pg = pool("bank_pg", arguments[1]);
        my = pool("bank_my", arguments[2]);
        for (String account; (account = IO.readln()) != null;) {
            manager.begin();
            String gtrid = manager.getTransactionKey().toString();
            IO.println(gtrid + " " + transfer(gtrid, Integer.parseInt(account)).replace('\n', ' '));
        }
        Runtime.getRuntime().halt(0);
    }

    private static DataSource pool(String rm, String url) {
        HikariDataSource pool = new HikariDataSource();
        pool.setJdbcUrl(url);
        pool.setMaximumPoolSize(2);
        return manager.dataSource(rm, pool);
    }

    private static String transfer(String gtrid, int account) throws Exception {
        try {
            book(pg, gtrid, account, -1);
            book(my, gtrid, account, 1);
        } catch (SQLException e) {
            manager.rollback();
            return "ROLLED_BACK " + e;
        }
        try {
            manager.commit();
            return "OK";
        } catch (RollbackException e) {
            return "ROLLED_BACK " + e;
        } catch (OutcomeUnknownException e) {
            return "UNKNOWN " + e;
        }
    }

    private static void book(DataSource bank, String gtrid, int account, int amount) throws SQLException {
        try (Connection connection = bank.getConnection(); Statement statement = connection.createStatement()) {
            statement.executeUpdate("UPDATE acct SET bal = bal + %d WHERE id = %d".formatted(amount, account));
            statement.executeUpdate(
                "INSERT INTO ledger (gtrid, from_id, to_id, amount) VALUES ('%s', 0, 0, 1)".formatted(gtrid));
        }
    }
}
