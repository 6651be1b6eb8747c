import java.sql.*;

/** Inserts orders, and prints "ok TICKET" or "failed SQLSTATE MESSAGE" for each. Like a pool, it replaces only a connection that has ended. */
class Orders {
  static final String INSERT = "INSERT INTO orders (driver, state, history, version, ticket) VALUES ('pgjdbc', ?, ?, ?, nextval('tickets')) RETURNING ticket, state";

  public static void main(String[] args) throws Exception {
    String url = "jdbc:postgresql://" + System.getenv("PGHOST") + ":" + System.getenv("PGPORT") + "/" + System.getenv("PGDATABASE");
    while (true) {
      try (Connection c = DriverManager.getConnection(url, System.getenv("PGUSER"), System.getenv("PGPASSWORD"))) {
        while (!c.isClosed()) {
          insert(c);
          Thread.sleep(10);
        }
      }
    }
  }

  static void insert(Connection c) {
    try (PreparedStatement s = c.prepareStatement(INSERT)) {
      s.setObject(1, "paid", Types.OTHER);
      s.setArray(2, c.createArrayOf("order_state", new String[] {"new", "paid"}));
      s.setInt(3, c.getMetaData().getDatabaseMajorVersion());
      ResultSet row = s.executeQuery();
      row.next();
      System.out.println("ok " + row.getLong(1));
    } catch (SQLException e) {
      System.out.println("failed " + e.getSQLState() + " " + e.getMessage().replace('\n', ' '));
    }
  }
}
