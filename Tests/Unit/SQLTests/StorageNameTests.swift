import FSAPI
import FSSQLSession
import FSSQLTypes
import FSSchema
import FSTables
import Testing

@testable import TestSQL

@Suite struct StorageNameTests {
  private let node = MemoryNode()

  private var names: StorageNames { StorageNames(cachedIn: node.engine) }

  private func keys(of name: String) throws -> (storage: String, keys: [[UInt8]]) {
    let storage = try #require(names.storage(named: name, in: TableScope()))
    let rows = node.rows(of: try #require(node.directory.table(named: storage)))
    return (storage, rows.map { KeyValueTable.key(inEncoded: Array($0.key.dropFirst(StateKey.rowPrefixBytes))) })
  }

  @Test(arguments: [
    ("bigint", "-9223372036854775808"), ("int", "0"), ("int", "256"), ("numeric", "-0.0125"), ("numeric", "1200"),
    ("numeric", "NaN"), ("float8", "-1.5"), ("boolean", "false"), ("text", "abc"), ("date", "1999-12-31"),
    ("timestamp", "infinity"), ("time", "12:00:01"), ("interval", "01:30:00"), ("mood", "glad"),
    ("uuid", "00010203-0405-0607-0809-0a0b0c0d0e0f"),
  ])
  func keysAreShownAsTheirValuesInBothDirections(type: String, value: String) throws {
    node.run("create type mood as enum ('sad', 'glad'); create table t (a \(type), b int, primary key (a, b))")
    node.run("create unique index reversed on t (a desc, b)")
    node.run("insert into t values ('\(value)', 7)")
    for name in ["t", "reversed"] {
      let (storage, keys) = try keys(of: name)
      let key = try #require(keys.first)
      #expect(names.text(ofKey: key, in: storage) == "\(value),7")
      // A shard's boundary may end anywhere.
      for count in key.indices { #expect(names.text(ofKey: Array(key.prefix(count)), in: storage) != "\(value),7") }
    }
  }

  @Test func namesWithPunctuationAreQuotedAndReplacedInSentences() throws {
    node.run(#"create schema sql; create table sql."a b, c" (k int); alter table sql."a b, c" rename to "x"".y""#)
    node.run(#"select from sql."x"".y""#)
    let name = #""sql"."x"".y""#
    let storage = try keys(of: name).storage
    #expect(names.translate(sentence: "Table \(storage), see sql.md.") == "Table \(name), see sql.md.")
  }
}
