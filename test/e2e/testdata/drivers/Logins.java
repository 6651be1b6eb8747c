import java.nio.file.*;
import java.sql.*;
import java.util.*;

/** Logs in as each line of a file says, a connection string of libpq's, and prints "in" or the SQLSTATE. */
class Logins {
  public static void main(String[] args) throws Exception {
    String url = "jdbc:postgresql://" + System.getenv("PGHOST") + ":" + System.getenv("PGPORT") + "/" + System.getenv("PGDATABASE");
    for (String line : Files.readAllLines(Path.of(args[0]))) {
      Properties p = new Properties();
      for (String word : line.trim().split("\\s+")) {
        int i = word.indexOf('=');
        p.setProperty(word.substring(0, i), word.substring(i + 1));
      }
      if (p.containsKey("channel_binding")) p.put("channelBinding", p.get("channel_binding"));
      if (p.containsKey("sslkey")) { // the driver reads keys in DER form
        Path pem = Path.of(p.getProperty("sslkey")), der = Path.of(pem + ".pk8");
        Files.write(der, Base64.getMimeDecoder().decode(Files.readString(pem).replaceAll("-----.*-----", "")));
        Files.setPosixFilePermissions(der, Files.getPosixFilePermissions(pem)); // The driver refuses a key that others can read.
        p.put("sslkey", der.toString());
      }
      try (Connection c = DriverManager.getConnection(url, p); Statement s = c.createStatement()) {
        s.execute("SELECT 1");
        System.out.println("in");
      } catch (SQLException e) {
        System.out.println(e.getSQLState());
      }
    }
  }
}
