import FSSQLSession
import FSSQLTypes

/// Turns the events of a slot into the messages for one consumer.
protocol OutputPlugin: AnyObject {
  typealias Emit = (LogSequenceNumber, [UInt8]) throws -> Void

  /// Passes each message to `emit`. A message has a transaction's end LSN only if it completes that transaction. Throws
  /// `SlotLoss` at the beginning of a transaction that has restored one of the consumer's tables.
  func encode(_ event: DecodedEvent, emit: Emit) throws
  /// Whether a message only describes the next change, and shares its LSN.
  func isDescription(_ message: [UInt8]) -> Bool
}

extension OutputPlugin {
  func isDescription(_ message: [UInt8]) -> Bool { false }
}

/// What a plugin needs of its consumer's session.
struct PluginContext {
  let access: SessionAccess
  let settings: SessionSettings
  let statement: StatementContext
  let notices: Notices
  /// Decides which names of types are qualified.
  let searchPath: [String]
}

extension PluginName {
  /// Throws the errors of the plugin's options.
  func start(options: SlotCommands.PluginOptions, _ context: PluginContext) throws -> any OutputPlugin {
    switch self {
    case .pgoutput: try PGOutput(options: options, context.access, context.settings, context.statement)
    case .testDecoding: try TestDecoding(options: options, context)
    case .wal2json: try Wal2JSON(options: options, context)
    }
  }
}

/// One option of a textual plugin.
struct PluginOption {
  let name: String
  let value: String?

  /// An option without a value is on. Throws 22023.
  func isOn() throws -> Bool {
    guard let isOn = TextFormat.boolean(value ?? "on") else { throw invalid(expected: "a Boolean value") }
    return isOn
  }

  func invalid(expected: String, _ state: SQLState = .invalidParameterValue) -> SQLError {
    SQLError(state, "option \"\(name)\" requires \(expected), not \"\((value ?? "").prefix(100))\"")
  }

  func unknown(to plugin: PluginName) -> SQLError {
    SQLError.invalidParameter("unrecognized \(plugin.rawValue) option \"\(name.prefix(100))\"")
  }

  /// A consumer that relies on origins to break a cycle of replication would otherwise loop.
  var needsOrigins: SQLError {
    SQLError.unsupported(
      "the option \"\(name)\"", hint: "A slot does not know which changes a subscription has applied.")
  }
}
