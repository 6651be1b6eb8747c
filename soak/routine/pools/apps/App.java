import com.zaxxer.hikari.HikariDataSource;
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.sql.Connection;
import java.sql.PreparedStatement;
import java.sql.SQLException;
import java.util.Objects;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;

/** The application on HikariCP. The file external.go describes its input and output. */
public class App {
    private static final long WORK_MS = Long.parseLong(System.getenv("WORK_MS"));
    private static final HikariDataSource pool = new HikariDataSource();

    public static void main(String[] args) {
        pool.setJdbcUrl(System.getenv("JDBC_URL"));
        pool.setMaxLifetime(Long.getLong("maxLifetime", pool.getMaxLifetime()));
        ExecutorService threads = Executors.newCachedThreadPool();
        new BufferedReader(new InputStreamReader(System.in)).lines().forEach(line -> {
            String[] words = line.split(" ");
            threads.execute(() -> serve(words[0], Integer.parseInt(words[1]), Long.parseLong(words[2])));
        });
    }

    private static void serve(String action, int client, long n) {
        String result = "ok";
        try (Connection connection = pool.getConnection()) {
            Thread.sleep(WORK_MS);
            run(connection, action, client, n);
        } catch (SQLException e) {
            result = "failed [" + Objects.toString(e.getSQLState(), "") + "] " + e.toString().replace('\n', ' ');
        } catch (InterruptedException e) {
            result = "failed [] " + e;
        }
        System.out.println(n + " " + result);
    }

    private static void run(Connection connection, String action, int client, long n) throws SQLException {
        switch (action) {
            case "read" -> read(connection, client);
            case "write" -> write(connection, client, n);
            case "slow" -> runSlow(connection);
            case "slow-transaction" -> {
                connection.setAutoCommit(false);
                runSlow(connection);
                connection.commit();
            }
            default -> {
                connection.setAutoCommit(false);
                read(connection, client);
                write(connection, client, n);
                connection.commit();
            }
        }
    }

    private static void runSlow(Connection connection) throws SQLException {
        try (PreparedStatement slow = connection.prepareStatement(System.getenv("SLOW_SQL"))) {
            slow.execute();
        }
    }

    private static void read(Connection connection, int client) throws SQLException {
        try (PreparedStatement select = connection.prepareStatement("SELECT name FROM item WHERE id = ?")) {
            select.setInt(1, client);
            select.executeQuery();
        }
    }

    private static void write(Connection connection, int client, long n) throws SQLException {
        try (PreparedStatement insert = connection.prepareStatement("INSERT INTO ledger (client, n) VALUES (?, ?)")) {
            insert.setInt(1, client);
            insert.setLong(2, n);
            insert.executeUpdate();
        }
    }
}
