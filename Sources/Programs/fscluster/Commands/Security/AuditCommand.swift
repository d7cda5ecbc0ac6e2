import ArgumentParser
import FSAdmin
import FSImport
import FSRing
import FSSchema
import FoundationEssentials

/// `fscluster audit`: reads, verifies, enables and disables the audit log (Docs/Operating/Audit.md).
struct AuditCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "audit", abstract: "Read, verify, enable or disable the audit log.",
    subcommands: [List.self, Enable.self, Disable.self, Checkpoint.self, Verify.self], defaultSubcommand: List.self)

  /// `fscluster audit [--since TIME] [--user NAME] [--event EVENT]`
  struct List: ParsableCommand {
    static let configuration = CommandConfiguration(
      commandName: "list", abstract: "Print audit records, oldest first.",
      discussion: "The records are not verified. With --json, each is printed on one line, as it is stored.")

    enum Event: String, CaseIterable, ExpressibleByArgument {
      case login, denied, overflow
      case loginFailed = "login-failed"
      case privilegeChange = "privilege-change"
      case schemaChange = "schema-change"
      case clusterOperation = "cluster-operation"
      case tableAccess = "table-access"
    }

    private struct Record: Decodable {
      var time, node, user, event, action: String
      var database, object, statement, address: String?

      var text: String {
        let details = [("database", database), ("object", object), ("address", address), ("statement", statement)]
        return
          ([time, node, user, event, action] + details.compactMap { name, value in value.map { "\(name)=\($0)" } })
          .joined(separator: "  ")
      }
    }

    @Option(help: ArgumentHelp("Only records since a time with its zone, or an age such as 12h.", valueName: "time"))
    var since: String?
    @Option(help: ArgumentHelp("Only this user's records.", valueName: "name")) var user: String?
    @Option(help: "Only records of this kind.") var event: Event?
    @OptionGroup var options: AccessOptions

    func run() throws(CommandError) {
      let start = try since.map(Self.time)
      let decoder = JSONDecoder()
      var unreadable = 0
      let last = try options.connect().readAuditLog { page in
        for entry in page.records {
          guard let record = try? decoder.decode(Record.self, from: Data(entry.record.utf8)),
            let time = DateTime(text: record.time)
          else {
            unreadable += 1
            continue
          }
          guard time >= start ?? time, record.user == user ?? record.user,
            record.event == event?.rawValue ?? record.event
          else { continue }
          Console.out(options.json ? entry.record : Pretty.printable("\(entry.sequence)  \(record.text)"))
        }
        return true
      }
      if !last.enabled { Console.note("The audit log is disabled. `fscluster audit enable` enables it.") }
      guard unreadable == 0 else {
        throw CommandError(
          outcome: .degraded, message: "cannot parse \(Pretty.count(unreadable, "record"))",
          next: "Run `fscluster audit verify`.")
      }
    }

    private static func time(_ text: String) throws(CommandError) -> DateTime {
      if let age = Lifetime.seconds(text) {
        return DateTime(microseconds: DateTime.now.microseconds - Int64(age) * 1_000_000)
      }
      guard let time = DateTime(zonedText: text) else {
        throw .usage(
          "`\(text)` is not a time with its zone",
          next: "Use 2027-01-05T09:30:00Z, '2027-01-05 09:30:00+00' or an age such as 90m or 7d. "
            + "Append UTC to a time from the console.")
      }
      return time
    }
  }

  /// `fscluster audit enable`
  struct Enable: ParsableCommand {
    static let configuration = CommandConfiguration(abstract: "Start writing audit records.")

    @OptionGroup var options: AccessOptions

    func run() throws(CommandError) {
      try options.connect().execute("ALTER SYSTEM SET audit_log = on")
      Console.out(options.json ? Console.json(["enabled": true]) : "The audit log is enabled.")
    }
  }

  /// `fscluster audit disable`
  struct Disable: ParsableCommand {
    static let configuration = CommandConfiguration(abstract: "Stop writing audit records. Existing ones are kept.")

    @OptionGroup var options: AccessOptions

    func run() throws(CommandError) {
      try options.connect().execute("ALTER SYSTEM SET audit_log = off")
      Console.out(options.json ? Console.json(["enabled": false]) : "The audit log is disabled.")
    }
  }

  /// `fscluster audit checkpoint [FILE]`
  struct Checkpoint: ParsableCommand {
    static let configuration = CommandConfiguration(
      abstract: "Verify the audit log, and export the hash of its last record.",
      discussion: """
        Store the checkpoint where the cluster's administrators cannot change it. If the file exists, it is replaced \
        only if the log still matches it.
        """)

    @Argument(help: "The file to write (default: standard output).", completion: .file()) var file: String?
    @OptionGroup var options: AccessOptions

    func run() throws(CommandError) {
      var previous: AuditCheckpoint?
      if let file, FileSystem.exists(file) { previous = try AuditCheckpoint(file: file) }
      let result = try options.connect().verifyAuditLog(against: previous)
      if let tampering = result.tampering {
        throw CommandError(outcome: .degraded, message: tampering.description, next: "No checkpoint was written.")
      }
      let text = Console.json(result.verified)
      guard let file else { return Console.out(text) }
      do { try FileSystem.replace(file, with: Array((text + "\n").utf8), mode: 0o644) } catch {
        throw .failed("cannot write the checkpoint: \(error)")
      }
      Console.out(options.json ? text : "wrote a checkpoint of record \(result.verified.sequence) to \(file)")
    }
  }

  /// `fscluster audit verify [--checkpoint FILE]`
  struct Verify: ParsableCommand {
    static let configuration = CommandConfiguration(
      abstract: "Check that no audit record was changed, removed or reordered. Exits with 3 if one was.",
      discussion: "Only a checkpoint reveals a log that was truncated or rewritten together with its hashes.")

    @Option(help: ArgumentHelp("A file from `fscluster audit checkpoint`.", valueName: "file"), completion: .file())
    var checkpoint: String?
    @OptionGroup var options: AccessOptions

    func run() throws(CommandError) {
      let expected = try checkpoint.map(AuditCheckpoint.init(file:))
      let result = try options.connect().verifyAuditLog(against: expected)
      if options.json {
        Console.out(Console.json(result))
      } else if let tampering = result.tampering {
        Console.out("The audit log is not intact: \(tampering.description).")
      } else {
        let count = Int(result.verified.sequence + 1 - (result.start?.sequence ?? 1))
        let scope = expected.map { "It matches the checkpoint of record \($0.sequence)." }
        Console.out(
          "The hash chain of \(Pretty.count(count, "record")) is intact. "
            + (scope ?? "Pass --checkpoint to detect truncation and rewriting as well."))
        if let start = result.start {
          Console.out("The records before record \(start.sequence), of \(start.time ?? "unknown age"), were pruned.")
        }
      }
      if result.tampering != nil { throw .silent(.degraded) }
    }
  }
}
