import FSAdmin
import FSPGClient
import FoundationEssentials
import Glibc

/// Reads the source's definitions with a pg_dump that is at least as new as the source.
struct SchemaDump {
  let program: String
  private let source: MigratedDatabase
  private let address: PGConnectionString

  init(_ source: MigratedDatabase, _ options: MigrationOptions) throws {
    let needed = source.majorVersion
    let usual = ["/usr/lib/postgresql/\(needed)/bin/pg_dump", "/usr/pgsql-\(needed)/bin/pg_dump", "pg_dump"]
    let candidates: [String] = options.dumpProgram.map { [$0] } ?? usual
    guard let program = candidates.first(where: { Self.majorVersion(of: $0) >= needed }) else {
      throw CommandError.usage(
        "PostgreSQL \(needed) needs pg_dump \(needed) or later, which was not found",
        next: "Install postgresql-client-\(needed), or give the program's path with --pg-dump.")
    }
    self.program = program
    self.source = source
    address = options.source
  }

  /// Returns the definitions in the order of their dependencies, without those of the migration itself. It lacks the tables that
  /// are left out too, because pg_dump locks each table, which needs a privilege.
  func definitions() throws -> [ObjectDefinition] {
    var address = address
    address["options"] = (address["options"] ?? "") + " -c standard_conforming_strings=on -c TimeZone=UTC"
    let arguments = [
      "--schema-only", "--no-publications", "--no-subscriptions", "--no-tablespaces", "--encoding=UTF8",
      "--no-password", "--verbose", "--exclude-schema=\(MigrationRecord.schema)", "--dbname=\(address.description)",
    ]
    let exclusions: [String] = source.leftOut.map { "--exclude-table=" + $0.quotedName }
    guard let script = Self.output(of: program, arguments + exclusions, password: source.password) else {
      // If the source has stopped, this throws an error after which the step is retried.
      try source.query("")
      throw CommandError.failed("\(program) failed", next: "Remove the cause above, and run this command again.")
    }
    var definitions = DumpScript.definitions(in: script).filter { !$0.label.hasSuffix(" " + WriteBlocker.trigger) }
    if Self.majorVersion(of: program) < 15 {
      // Such a dump describes the privileges on this schema by their difference from the former default.
      definitions[0].statements.append("GRANT CREATE ON SCHEMA public TO PUBLIC")
    }
    return definitions
  }

  /// Reads `pg_dump (PostgreSQL) 15.4`. Returns 0 if the program does not run.
  private static func majorVersion(of program: String) -> Int {
    let text = String(decoding: output(of: program, ["--version"], password: nil) ?? [], as: UTF8.self)
    return Int(text.drop { !$0.isNumber }.prefix { $0.isNumber }) ?? 0
  }

  /// Returns the standard output, or nil if the program fails. Only then does it show the end of the program's messages. Other
  /// users can read the arguments, but not the environment.
  private static func output(of program: String, _ arguments: [String], password: String?) -> [UInt8]? {
    var variables = ProcessInfo.processInfo.environment
    variables["PGPASSWORD"] = password
    let argumentList: [UnsafeMutablePointer<CChar>?] = ([program] + arguments).map { strdup($0) }
    let environment: [UnsafeMutablePointer<CChar>?] = variables.map { strdup("\($0.key)=\($0.value)") }
    defer { for pointer in argumentList + environment { free(pointer) } }
    guard let messages = tmpfile() else { return nil }
    defer { fclose(messages) }
    var ends: [Int32] = [0, 0]
    guard pipe(&ends) == 0 else { return nil }
    defer { close(ends[0]) }
    var actions = posix_spawn_file_actions_t()
    posix_spawn_file_actions_init(&actions)
    defer { posix_spawn_file_actions_destroy(&actions) }
    posix_spawn_file_actions_addclose(&actions, ends[0])
    posix_spawn_file_actions_adddup2(&actions, ends[1], 1)
    posix_spawn_file_actions_adddup2(&actions, fileno(messages), 2)
    var pid: pid_t = 0
    let code = posix_spawnp(&pid, program, &actions, nil, argumentList + [nil], environment + [nil])
    close(ends[1])
    guard code == 0 else { return nil }
    let output = Files.readToEnd(ends[0])
    var status: Int32 = 0
    if waitpid(pid, &status, 0) == pid, status == 0 { return output }
    lseek(fileno(messages), 0, SEEK_SET)
    for line in Files.readToEnd(fileno(messages)).split(separator: 10).suffix(5) {
      Console.note(Pretty.printable(String(decoding: line, as: UTF8.self)))
    }
    return nil
  }
}
