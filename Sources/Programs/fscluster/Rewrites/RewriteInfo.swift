import ArgumentParser
import FSAdmin

/// Names an online rewrite in the cluster, as `DATABASE/ID`.
struct RewriteID: CustomStringConvertible {
  let database: String
  let number: UInt32

  init(database: String, number: UInt32) {
    self.database = database
    self.number = number
  }

  var description: String { "\(Pretty.printable(database))/\(number)" }
}

extension RewriteID: ExpressibleByArgument {
  /// The name of a database can contain slashes.
  init?(argument: String) {
    guard let slash = argument.lastIndex(of: "/"), let number = UInt32(argument[slash...].dropFirst()) else {
      return nil
    }
    self.init(database: String(argument[..<slash]), number: number)
  }
}

/// The argument of `fscluster jobs`: the number of a job on shards, or the name of a rewrite.
enum JobID: ExpressibleByArgument {
  case shards(UInt64)
  case rewrite(RewriteID)

  init?(argument: String) {
    guard let id = UInt64(argument).map(JobID.shards) ?? RewriteID(argument: argument).map(JobID.rewrite) else {
      return nil
    }
    self = id
  }
}

/// A row of `fs_rewrites`.
struct RewriteInfo: Codable {
  var id: UInt32
  var database, kind, description, owner, state, phase: String
  var tables: [String]
  var pauseReason, waitingFor: String?
  var rowsCopied, bytesCopied, rowsCompared, bytesTotal: UInt64
  var startedAt, updatedAt: String
  var finishedAt, errorCode, error: String?

  enum CodingKeys: String, CodingKey {
    case id, database, kind, description, owner, state, phase, tables, error
    case pauseReason = "pause_reason"
    case waitingFor = "waiting_for"
    case rowsCopied = "rows_copied"
    case bytesCopied = "bytes_copied"
    case rowsCompared = "rows_compared"
    case bytesTotal = "bytes_total"
    case startedAt = "started_at"
    case updatedAt = "updated_at"
    case finishedAt = "finished_at"
    case errorCode = "error_code"
  }

  var name: RewriteID { RewriteID(database: database, number: id) }
  var isOver: Bool { finishedAt != nil }
  var isHeld: Bool { pauseReason == "request" }
  var line: String { "job \(name), \(Pretty.printable(description)): \(state)" }
  var tableList: String { Pretty.printable(tables.joined(separator: ", ")) }

  /// What the job is doing, or how far it has come.
  var progress: String {
    if let errorCode, state == "failed" { return "error \(errorCode) in phase \(phase)" }
    let copied = Pretty.count(Int(clamping: rowsCopied), "row")
    if isOver { return "\(copied) copied" }
    let work =
      switch phase {
      case "copy": "copy: \(copied), \(Pretty.bytes(bytesCopied))"
      case "compare": "compare: \(Pretty.count(Int(clamping: rowsCompared))) of \(copied)"
      default: phase
      }
    if isHeld { return "\(work); paused on request" }
    return waitingFor.map { "\(work); waiting for \(Pretty.printable($0))" } ?? work
  }

  /// The lines of the error, which can quote a row.
  var errorLines: [String] { (error ?? "").split(separator: "\n").map { Pretty.printable(String($0)) } }
}

/// The result `plan` of the procedures that start a rewrite.
struct RewritePlanInfo: Codable {
  var tables, steps, obstacles, warnings: [String]
  var bytes: UInt64
  var freeBytes: UInt64?

  enum CodingKeys: String, CodingKey {
    case tables, steps, obstacles, warnings, bytes
    case freeBytes = "free_bytes"
  }

  var lines: [String] {
    let free = freeBytes.map { ", and the fullest node has \(Pretty.bytes($0)) to spare" } ?? ""
    let space = "The copy needs about \(Pretty.bytes(bytes)) on a node\(free)."
    return Self.section("Steps:", steps) + [space] + Self.section("Warnings:", warnings)
      + Self.section("In the way:", obstacles)
  }

  private static func section(_ title: String, _ items: [String]) -> [String] {
    guard !items.isEmpty else { return [] }
    let lines: [String] = items.flatMap { item in
      item.split(separator: "\n").enumerated().map { ($0 == 0 ? "- " : "  ") + Pretty.printable(String($1)) }
    }
    return [title] + lines
  }
}
