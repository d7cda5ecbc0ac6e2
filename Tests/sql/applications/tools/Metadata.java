import java.sql.*;
import java.util.*;

/** Prints the results of JDBC's metadata calls for the schema of tools/objects.sql. The environment has libpq's variables. */
public class Metadata {
    /** These columns contain OIDs or sizes. */
    static final Set<String> SKIPPED = Set.of("SPECIFIC_NAME", "PAGES", "CARDINALITY");

    static void print(String call, ResultSet rows) throws SQLException {
        List<String> lines = new ArrayList<>();
        ResultSetMetaData columns = rows.getMetaData();
        while (rows.next()) {
            StringBuilder line = new StringBuilder(call);
            for (int column = 1; column <= columns.getColumnCount(); column++) {
                if (!SKIPPED.contains(columns.getColumnLabel(column).toUpperCase())) line.append("|").append(rows.getString(column));
            }
            lines.add(line.toString());
        }
        if (lines.isEmpty()) throw new AssertionError(call + " returned no rows");
        lines.stream().sorted().forEach(System.out::println);
    }

    public static void main(String[] arguments) throws SQLException {
        Map<String, String> environment = System.getenv();
        Properties properties = new Properties();
        for (String name : List.of("user", "password", "sslmode", "sslrootcert")) {
            String value = environment.get("PG" + name.toUpperCase());
            if (value != null) properties.put(name, value);
        }
        String url = "jdbc:postgresql://127.0.0.1:" + environment.get("PGPORT") + "/" + environment.get("PGDATABASE");
        try (Connection connection = DriverManager.getConnection(url, properties)) {
            DatabaseMetaData data = connection.getMetaData();
            print("schemas", data.getSchemas());
            print("tables", data.getTables(null, "public", "%", null));
            print("columns", data.getColumns(null, "public", "%", "%"));
            print("primary keys", data.getPrimaryKeys(null, "public", "pet"));
            print("imported keys", data.getImportedKeys(null, "public", "pet"));
            print("exported keys", data.getExportedKeys(null, "public", "owner"));
            print("cross reference", data.getCrossReference(null, "public", "owner", null, "public", "pet"));
            print("indexes", data.getIndexInfo(null, "public", "pet", false, false));
            print("row identifier", data.getBestRowIdentifier(null, "public", "pet", 0, true));
            print("table privileges", data.getTablePrivileges(null, "public", "pet"));
            print("column privileges", data.getColumnPrivileges(null, "public", "pet", "age"));
            print("functions", data.getFunctions(null, "public", "%"));
            print("function columns", data.getFunctionColumns(null, "public", "%", "%"));
            print("procedures", data.getProcedures(null, "public", "%"));
            print("procedure columns", data.getProcedureColumns(null, "public", "%", "%"));
            print("types", data.getUDTs(null, "public", "%", null));
            print("client info", data.getClientInfoProperties());
            System.out.println(data.getSQLKeywords());
            System.out.println(List.of(data.getMaxColumnsInIndex(), data.getMaxTableNameLength(), data.getDefaultTransactionIsolation()));
            System.out.println(List.of(data.getCatalogs().next(), data.getTypeInfo().next()));
        }
    }
}
