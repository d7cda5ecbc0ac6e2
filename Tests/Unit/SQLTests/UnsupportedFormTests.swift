import Testing

@testable import TestSQL

@Suite struct UnsupportedFormTests {
  private static let forms: [(String, String)] = [
    ("alter role ann rename to bob", "ALTER ROLE … RENAME TO"),
    ("alter database filestore rename to other", "ALTER DATABASE … RENAME TO"),
    ("alter conversion c set schema s", "ALTER CONVERSION … SET SCHEMA"),
    ("alter large object 1 owner to ann", "ALTER LARGE OBJECT … OWNER TO"),
    ("alter index i set tablespace fast", "ALTER INDEX … SET TABLESPACE"),
    ("alter sequence s set logged, add column n int", "ALTER SEQUENCE … ADD COLUMN"),
    ("alter materialized view m set access method other", "ALTER MATERIALIZED VIEW … SET ACCESS METHOD"),
    ("alter table t enable rule r", "ALTER TABLE … ENABLE RULE"),
    ("alter system set work_mem = '1MB'", "ALTER SYSTEM for the parameter \"work_mem\""),
    ("alter system reset all", "ALTER SYSTEM RESET ALL"),
    ("reindex (verbose) table t", "REINDEX (VERBOSE)"),
    ("reindex system filestore", "REINDEX SYSTEM"),
    ("commit prepared 'a'", "COMMIT PREPARED"),
    ("rollback prepared 'a'", "ROLLBACK PREPARED"),
    ("load 'auto_explain'", "LOAD of a library other than pg_hint_plan"),
    ("create type shell", "CREATE TYPE for a base type or a shell type"),
    ("create text search parser p (start = f)", "CREATE TEXT SEARCH PARSER"),
    ("create domain d as int generated always as identity", "GENERATED in a domain"),
    ("explain create table t as select 1", "CREATE TABLE AS inside another statement"),
  ]

  /// A message that named only the command would deny its supported forms too.
  @Test func theErrorNamesTheFormThatIsNotSupported() {
    let responses = MemoryNode().exchange(Self.forms.map { Message.query($0.0) })
    #expect(responses.count >= Self.forms.count)
    for ((statement, form), response) in zip(Self.forms, responses) {
      let body: [UInt8] = response.first { $0.type == "E" }?.body ?? []
      let fields: [String] = body.split(separator: 0).map { String(decoding: $0, as: UTF8.self) }
      #expect(fields.contains("C0A000"), "\(statement)")
      #expect(fields.contains("M\(form) is not supported"), "\(statement)")
    }
  }
}
