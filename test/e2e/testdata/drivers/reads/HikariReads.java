import com.zaxxer.hikari.HikariDataSource;
import java.io.FileInputStream;
import java.io.IOException;
import java.sql.Connection;
import java.sql.PreparedStatement;
import java.sql.ResultSet;
import java.sql.SQLException;
import java.sql.Statement;

/** An application with HikariCP that knows of one database. Each write is read at once on another connection of its pool. */
public class HikariReads {
    static void print(Connection c, String sql, int fetchSize, Object... values) throws SQLException {
        try (PreparedStatement st = c.prepareStatement(sql)) {
            for (int i = 0; i < values.length; i++) {
                st.setObject(i + 1, values[i]);
            }
            st.setFetchSize(fetchSize);
            try (ResultSet rs = st.executeQuery()) {
                while (rs.next()) {
                    for (int i = 1; i <= rs.getMetaData().getColumnCount(); i++) {
                        System.out.print(rs.getObject(i) + " ");
                    }
                }
            }
            System.out.println();
        }
    }

    /** Three statements as Hibernate spells them. The driver names each on the server from its fifth run on. */
    static void read(Connection c, int id, int fetchSize) throws SQLException {
        print(c, "select i1_0.id,i1_0.name,i1_0.version,i1_0.price from shop_item i1_0 where i1_0.id=?", 0, id);
        print(c, "select count(i1_0.id) from shop_item i1_0 where i1_0.name like ? escape '\\' and i1_0.added<=current_timestamp", 0, "item\\_%");
        print(c, "select i1_0.id from shop_item i1_0 order by i1_0.id desc offset ? rows fetch first ? rows only", fetchSize, 0, 5);
    }

    /** What Spring does for a method that is Transactional(readOnly = true). */
    static void readOnly(HikariDataSource pool, int id) throws SQLException {
        try (Connection c = pool.getConnection()) {
            c.setReadOnly(true);
            if (id % 4 == 0) {
                c.setTransactionIsolation(Connection.TRANSACTION_REPEATABLE_READ);
            }
            c.setAutoCommit(false);
            read(c, id, 2);
            try (Statement st = c.createStatement()) {
                if (id % 5 == 0) {
                    st.execute("update shop_item set version = 0");
                }
                c.commit();
            } catch (SQLException e) {
                System.out.println(e.getSQLState());
                c.rollback();
            }
        }
    }

    public static void main(String[] args) throws IOException, SQLException {
        try (HikariDataSource pool = new HikariDataSource()) {
            pool.setJdbcUrl("jdbc:postgresql://" + System.getenv("PGHOST") + ":" + System.getenv("PGPORT") + "/" + System.getenv("PGDATABASE"));
            pool.setUsername(System.getenv("PGUSER"));
            pool.setPassword(System.getenv("PGPASSWORD"));
            pool.setMaximumPoolSize(3);
            try (Connection writer = pool.getConnection(); Statement st = writer.createStatement()) {
                st.execute("create table shop_item (id serial primary key, name text, version int default 0, price numeric, added timestamptz default '2020-01-01')");
                new FileInputStream(System.getenv("GATE")).read(); // See readsOnStandby.
                for (int id = 1; id <= 30; id++) {
                    print(writer, "insert into shop_item (name, price) values (?, ? / 4.0) returning id", 0, "item_" + id, id);
                    try (Connection c = pool.getConnection()) {
                        read(c, id, 0);
                    }
                    writer.setAutoCommit(false);
                    print(writer, "select i1_0.version from shop_item i1_0 where i1_0.id=? for no key update", 0, id);
                    st.execute("update shop_item set version = version + 1");
                    writer.setAutoCommit(true);
                    readOnly(pool, id);
                }
                st.execute("drop table shop_item");
            }
        }
    }
}
