import java.sql.Connection;
import java.sql.DriverManager;
import java.sql.PreparedStatement;
import java.sql.SQLException;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;

/** Runs the scripts in its arguments at once, and prints the errors of each. losses_test.go has their form. */
public class Losses {
    static void run(Connection connection, String step) throws SQLException {
        switch (step) {
            case "BEGIN" -> connection.setAutoCommit(false);
            case "COMMIT" -> connection.commit();
            case "ROLLBACK" -> connection.rollback();
            default -> {
                try (PreparedStatement statement = connection.prepareStatement(step)) {
                    statement.execute();
                }
            }
        }
    }

    static String errorsOf(String script) {
        List<String> parts = List.of(script.split(";"));
        String url = "jdbc:postgresql://" + System.getenv("PGHOST") + ":" + System.getenv("PGPORT") + "/" + parts.get(0)
            + "?" + System.getProperty("options");
        List<String> errors = new ArrayList<>();
        try (Connection connection = DriverManager.getConnection(url, System.getenv("PGUSER"), System.getenv("PGPASSWORD"))) {
            for (String step : parts.subList(1, parts.size())) {
                try {
                    run(connection, step);
                } catch (SQLException e) {
                    errors.add(e.getSQLState());
                }
            }
        } catch (SQLException e) {
            throw new IllegalStateException(e);
        }
        return String.join(" ", errors);
    }

    public static void main(String[] scripts) {
        ExecutorService threads = Executors.newCachedThreadPool();
        List<CompletableFuture<String>> results = new ArrayList<>();
        for (String script : scripts) {
            results.add(CompletableFuture.supplyAsync(() -> errorsOf(script), threads));
        }
        threads.shutdown();
        for (CompletableFuture<String> result : results) {
            System.out.println(result.join());
        }
    }
}
