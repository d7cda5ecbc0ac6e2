import ArgumentParser
import FSAdmin
import FSBackup

/// `fscluster compliance`: checks the security settings of a running cluster (Docs/Operating/Compliance.md).
struct Compliance: ParsableCommand {
  static let configuration = CommandConfiguration(
    abstract: "Check the cluster's security settings.",
    discussion: """
      Says how to fix each finding, and exits with 3 if there is one.

      The checks cover TLS, fault injection, encryption at rest, certificates, the audit log, roles, grants to PUBLIC, \
      tokens and backups. A check that cannot be completed is a finding too. Nothing is changed.
      """)

  /// A duration such as `12h` or `90d`.
  struct Threshold: ExpressibleByArgument {
    let seconds: Int64
    var defaultValueDescription: String { "\(seconds / 86_400)d" }

    init(days: Int64) { seconds = days * 86_400 }

    init?(argument: String) {
      guard let parsed = Lifetime.seconds(argument) else { return nil }
      seconds = Int64(parsed)
    }
  }

  private struct Report: Encodable {
    var passed, skipped: [ComplianceCheck]
    var findings: [ComplianceFinding]

    var lines: [String] {
      let details = findings.flatMap { ["\($0.check) (\($0.rule)): \($0.problem)", "  Fix: \($0.fix)", ""] }
      let summary = [("Passed", passed), ("Skipped", skipped)].filter { !$0.1.isEmpty }.map { label, checks in
        "\(label): \(checks.map(\.rawValue).joined(separator: ", "))."
      }
      return details + [findings.isEmpty ? "No findings." : Pretty.count(findings.count, "finding") + "."] + summary
    }
  }

  @Option(
    help: ArgumentHelp("The directory or s3://bucket/prefix of the backups.", valueName: "location"),
    completion: .directory)
  var backup: String?
  @Option(
    help: ArgumentHelp("The keys that encrypt the backups (default: FS_BACKUP_KEY_FILE).", valueName: "file"),
    completion: .file())
  var encryptionKeyFile: String?
  @Option(help: ArgumentHelp("A file from `fscluster audit checkpoint`.", valueName: "file"), completion: .file())
  var checkpoint: String?
  @Option(
    name: .customLong("administrator"),
    help: ArgumentHelp("A user that is meant to have broad privileges, besides admin.", valueName: "name"))
  var administrators: [String] = []
  @Option(help: ArgumentHelp("Omit a check.", valueName: "check")) var skip: [ComplianceCheck] = []
  @Option(help: ArgumentHelp("The maximum age of a node's data key.", valueName: "time"))
  var maxKeyAge = Threshold(days: 365)
  @Option(help: ArgumentHelp("The maximum age of a node's certificate.", valueName: "time"))
  var maxCertificateAge = Threshold(days: 398)
  @Option(help: ArgumentHelp("How long each certificate must still be valid.", valueName: "time"))
  var minCertificateValidity = Threshold(days: 30)
  @Option(help: ArgumentHelp("The maximum lifetime of a token that the cluster has issued.", valueName: "time"))
  var maxTokenLifetime = Threshold(days: 90)
  @Option(help: ArgumentHelp("The maximum age of the newest backup.", valueName: "time"))
  var maxBackupAge = Threshold(days: 2)
  @OptionGroup var options: AccessOptions

  func run() throws {
    var archive: BackupArchive?
    try BackupError.reporting { archive = try backup.map { try BackupOptions.open($0, keyFile: encryptionKeyFile) } }
    let collector = ComplianceCollector(
      cluster: try options.connect(), checkpoint: try checkpoint.map(AuditCheckpoint.init(file:)), archive: archive)
    let rules = ComplianceRules(
      keyAgeMax: maxKeyAge.seconds, certificateAgeMax: maxCertificateAge.seconds,
      certificateValidityMin: minCertificateValidity.seconds, tokenLifetimeMax: maxTokenLifetime.seconds,
      backupAgeMax: maxBackupAge.seconds, administrators: administrators)
    let checks = ComplianceCheck.allCases.filter { !skip.contains($0) }
    let findings = rules.findings(try collector.facts(for: checks))
    let report = Report(
      passed: checks.filter { check in !findings.contains { $0.check == check } },
      skipped: ComplianceCheck.allCases.filter(skip.contains), findings: findings)
    (options.json ? [Console.json(report)] : report.lines.map(Pretty.printable)).forEach(Console.out)
    if !findings.isEmpty { throw CommandError.silent(.degraded) }
  }
}

extension ComplianceCheck: ExpressibleByArgument {}
