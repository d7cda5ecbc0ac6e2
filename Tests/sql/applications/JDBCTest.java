import java.io.StringReader;
import java.io.StringWriter;
import java.math.BigDecimal;
import java.sql.*;
import java.time.*;
import java.util.*;
import org.postgresql.PGConnection;
import org.postgresql.util.PGInterval;
import org.postgresql.util.PGobject;

/** Uses every type, prepared statements, batches, savepoints, COPY and metadata. Connects as libpq's environment variables say. */
public class JDBCTest {
  public static void main(String[] arguments) throws Exception {
    Map<String, String> env = System.getenv();
    String url = "jdbc:postgresql://" + env.get("PGHOST") + ":" + env.get("PGPORT") + "/" + env.get("PGDATABASE")
        + "?sslmode=" + env.get("PGSSLMODE") + "&sslrootcert=" + env.get("PGSSLROOTCERT");
    try (Connection connection = DriverManager.getConnection(url, env.get("PGUSER"), env.get("PGPASSWORD"))) {
      Object[][] values = {
        {"boolean", true}, {"smallint", (short) -7}, {"integer", 1 << 30}, {"bigint", Long.MIN_VALUE}, {"real", 1.5f},
        {"double precision", 0.1}, {"numeric", new BigDecimal("-12345678901234567890.120")}, {"text", "h\u00e9llo"},
        {"varchar(5)", "abc"}, {"char(3)", "abc"}, {"bytea", new byte[] {0, -1}}, {"date", LocalDate.of(2020, 2, 29)},
        {"time", LocalTime.of(1, 2, 3, 4000)}, {"timestamp", LocalDateTime.of(1969, 12, 31, 23, 59)},
        {"timestamptz", OffsetDateTime.of(2021, 1, 1, 0, 0, 0, 0, ZoneOffset.UTC)}, {"interval", new PGInterval(1, 2, 3, 4, 5, 6.5)},
        {"uuid", new UUID(1, 2)}, {"json", object("json", "{\"b\":1}")}, {"jsonb", object("jsonb", "{\"a\": 1}")},
        {"integer[]", new Integer[] {1, null}}, {"text[]", new String[] {"a b", "\""}}};
      for (Object[] pair : values) roundTrip(connection, (String) pair[0], pair[1]);
      readMetadata(connection);
      useTransactions(connection);
    }
  }

  static void roundTrip(Connection connection, String type, Object value) throws SQLException {
    connection.createStatement().execute("drop table if exists t; create table t (v " + type + ")");
    try (PreparedStatement insert = connection.prepareStatement("insert into t values (?) returning v")) {
      // After five executions, the driver switches to a named statement and to binary formats.
      for (int round = 0; round < 7; round++) {
        insert.setObject(1, value);
        ResultSet rows = insert.executeQuery();
        rows.next();
        Object found = value instanceof Object[] ? rows.getArray(1).getArray()
            : value instanceof PGobject || value instanceof byte[] ? rows.getObject(1) : rows.getObject(1, value.getClass());
        check(Objects.deepEquals(found, value), type + " came back as " + found);
      }
    }
  }

  static void readMetadata(Connection connection) throws SQLException {
    connection.createStatement().execute("create table shelf (x int, room text, place int, primary key (place, room));"
        + "create table book (id int primary key, title text, place int, room text,"
        + "  constraint stands foreign key (place, room) references shelf on delete cascade);"
        + "create unique index by_title on book (lower(title), place desc) where place > 0");
    DatabaseMetaData metadata = connection.getMetaData();
    checkRows(metadata.getPrimaryKeys(null, "public", "shelf"), "COLUMN_NAME KEY_SEQ PK_NAME",
        "place 1 shelf_pkey", "room 2 shelf_pkey");
    checkRows(metadata.getIndexInfo(null, "public", "book", false, true), "INDEX_NAME COLUMN_NAME ASC_OR_DESC FILTER_CONDITION",
        "book_pkey id A null", "by_title lower(title) A (place > 0)", "by_title place D (place > 0)");
    String reference = "FK_NAME FKCOLUMN_NAME PKTABLE_NAME PKCOLUMN_NAME KEY_SEQ DELETE_RULE PK_NAME";
    String[] references = {"stands place shelf place 1 0 shelf_pkey", "stands room shelf room 2 0 shelf_pkey"};
    checkRows(metadata.getImportedKeys(null, "public", "book"), reference, references);
    checkRows(metadata.getExportedKeys(null, "public", "shelf"), reference, references);
    checkRows(metadata.getBestRowIdentifier(null, "public", "book", 0, false), "COLUMN_NAME TYPE_NAME", "id int4");
    checkRows(metadata.getColumns(null, "public", "shelf", "%"), "COLUMN_NAME IS_NULLABLE", "x YES", "room NO", "place NO");
    List<String> keywords = List.of(metadata.getSQLKeywords().split(","));
    check(keywords.contains("ilike") && !keywords.contains("select"), "the keywords are " + keywords);
  }

  /** Compares some columns of a result. Both their names and the values of a row are separated by spaces. */
  static void checkRows(ResultSet rows, String columns, String... expected) throws SQLException {
    List<String> found = new ArrayList<>();
    while (rows.next()) {
      StringJoiner row = new StringJoiner(" ");
      for (String column : columns.split(" ")) row.add(rows.getString(column));
      found.add(row.toString());
    }
    check(found.equals(List.of(expected)), columns + " are " + found);
  }

  static void useTransactions(Connection connection) throws Exception {
    connection.setAutoCommit(false);
    connection.setTransactionIsolation(Connection.TRANSACTION_SERIALIZABLE);
    connection.createStatement().execute("create table people (id serial primary key, name text unique)");
    PreparedStatement insert = connection.prepareStatement("insert into people (name) values (?)", Statement.RETURN_GENERATED_KEYS);
    for (String name : List.of("a", "b")) {
      insert.setString(1, name);
      insert.addBatch();
    }
    check(Arrays.equals(insert.executeBatch(), new int[] {1, 1}) && insert.getGeneratedKeys().next(), "the batch");
    Savepoint savepoint = connection.setSavepoint();
    try {
      insert.executeUpdate();
      check(false, "a duplicate was inserted");
    } catch (SQLException error) {
      check(error.getSQLState().equals("23505"), error.toString());
      connection.rollback(savepoint);
    }
    var copy = connection.unwrap(PGConnection.class).getCopyAPI();
    copy.copyIn("copy people (name) from stdin", new StringReader("c\n"));
    connection.commit();
    StringWriter names = new StringWriter();
    copy.copyOut("copy (select name from people order by 1) to stdout", names);
    check(names.toString().equals("a\nb\nc\n"), names.toString());
  }

  static PGobject object(String type, String text) throws SQLException {
    PGobject object = new PGobject();
    object.setType(type);
    object.setValue(text);
    return object;
  }

  static void check(boolean holds, String what) {
    if (!holds) throw new AssertionError(what);
  }
}
