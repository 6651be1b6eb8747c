import java.io.FileInputStream;
import java.io.IOException;
import java.sql.Connection;
import java.sql.DriverManager;
import java.sql.PreparedStatement;
import java.sql.ResultSet;
import java.sql.SQLException;

/** Runs READ ONLY transactions with more statements than the driver's cache holds, so that a Close precedes each BEGIN. */
public class EvictingReads {
    public static void main(String[] args) throws IOException, SQLException {
        String url = "jdbc:postgresql://" + System.getenv("PGHOST") + ":" + System.getenv("PGPORT") + "/" + System.getenv("PGDATABASE")
            + "?prepareThreshold=1&preparedStatementCacheQueries=1";
        try (Connection connection = DriverManager.getConnection(url, System.getenv("PGUSER"), System.getenv("PGPASSWORD"))) {
            connection.createStatement().execute("create table shop_item as select id, 'item_' || id as name from generate_series(1, 100) id");
            new FileInputStream(System.getenv("GATE")).read(); // See readsOnStandby.
            connection.setAutoCommit(false);
            connection.setReadOnly(true);
            for (int id = 1; id <= 100; id++) {
                // A statement enters the cache when it is closed, and evicts the one of the transaction before.
                String sql = "select name from shop_item where id " + (id % 2 == 0 ? "=" : ">=") + " ? order by id";
                try (PreparedStatement statement = connection.prepareStatement(sql)) {
                    statement.setInt(1, id);
                    try (ResultSet rows = statement.executeQuery()) {
                        rows.next();
                        System.out.println("the name is " + rows.getString(1));
                    }
                    connection.commit();
                }
            }
            connection.setReadOnly(false);
            connection.setAutoCommit(true);
            connection.createStatement().execute("drop table shop_item");
        }
    }
}
