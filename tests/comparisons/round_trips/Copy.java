import java.sql.Connection;
import java.sql.DriverManager;
import java.sql.PreparedStatement;
import java.sql.ResultSet;
import java.sql.SQLException;
import java.sql.Types;
import java.time.LocalDate;
import java.time.LocalDateTime;
import java.time.LocalTime;
import java.time.OffsetDateTime;
import java.time.OffsetTime;
import java.util.Map;
import java.util.TreeMap;
import org.postgresql.util.PSQLException;

/**
 * Reads all rows of the table `t` from one server and writes them to another, as a program over JDBC does.
 * A row that is refused is printed as its number, the SQLSTATE (`driver` where no server said it) and the message.
 */
public final class Copy {
    private static final String INSERT = "INSERT INTO t (id, v) VALUES (?, ?)";
    /** Those that getObject gives as java.sql's, which have no microseconds or no offset. */
    private static final Map<String, Class<?>> CLASSES = Map.of(
        "date", LocalDate.class,
        "time", LocalTime.class,
        "timetz", OffsetTime.class,
        "timestamp", LocalDateTime.class,
        "timestamptz", OffsetDateTime.class);

    public static void main(String[] arguments) throws SQLException {
        Map<Integer, Object> values = new TreeMap<>();
        try (Connection source = DriverManager.getConnection(arguments[0], "ada", "")) {
            read(source, values);
        }
        try (Connection target = DriverManager.getConnection(arguments[1], "ada", "")) {
            write(target, values);
        }
    }

    private static void read(Connection source, Map<Integer, Object> values) throws SQLException {
        try (PreparedStatement select = source.prepareStatement("SELECT id, v FROM t ORDER BY id");
             ResultSet rows = select.executeQuery()) {
            Class<?> type = CLASSES.get(rows.getMetaData().getColumnTypeName(2));
            while (rows.next()) {
                int id = rows.getInt(1);
                try {
                    values.put(id, type == null ? rows.getObject(2) : rows.getObject(2, type));
                } catch (SQLException | RuntimeException error) {
                    refuse(id, error);
                }
            }
        }
    }

    /** All at once, or one by one where some are refused. */
    private static void write(Connection target, Map<Integer, Object> values) throws SQLException {
        target.setAutoCommit(false);
        try (PreparedStatement insert = target.prepareStatement(INSERT)) {
            for (Map.Entry<Integer, Object> row : values.entrySet()) {
                set(insert, row);
                insert.addBatch();
            }
            insert.executeBatch();
            target.commit();
            return;
        } catch (SQLException | RuntimeException error) {
            target.rollback();
        }
        target.setAutoCommit(true);
        try (PreparedStatement insert = target.prepareStatement(INSERT)) {
            for (Map.Entry<Integer, Object> row : values.entrySet()) {
                try {
                    set(insert, row);
                    insert.executeUpdate();
                } catch (SQLException | RuntimeException error) {
                    refuse(row.getKey(), error);
                }
            }
        }
    }

    private static void set(PreparedStatement insert, Map.Entry<Integer, Object> row) throws SQLException {
        insert.setInt(1, row.getKey());
        if (row.getValue() == null) {
            insert.setNull(2, Types.NULL);
        } else {
            insert.setObject(2, row.getValue());
        }
    }

    private static void refuse(int id, Exception error) {
        boolean isServers = error instanceof PSQLException && ((PSQLException) error).getServerErrorMessage() != null;
        String state = isServers ? ((PSQLException) error).getSQLState() : "driver";
        System.out.println(id + "\t" + state + "\t" + String.valueOf(error.getMessage()).replaceAll("\\s+", " "));
    }
}
