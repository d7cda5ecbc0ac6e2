import FSCProfiler
import FSRing
import FSTransport
import Glibc
import Logging

import struct FSTables.VersionRange

/// Runs `filestored` after its arguments have been parsed. Returns the exit code: 0 on success, 1 if the node could not
/// start or failed, 2 if the configuration is invalid.
package func runNode(config: String?, flags: [(Setting, String)], checkOnly: Bool, sql: any SQLProvider.Type) -> Int32 {
  SignalStack.provide { configureAndRun(config: config, flags: flags, checkOnly: checkOnly, sql: sql) }
}

private func configureAndRun(config: String?, flags: [(Setting, String)], checkOnly: Bool, sql: any SQLProvider.Type)
  -> Int32
{
  Signals.prepareIfFirstProcess()
  Allocator.configure()
  let configuration: ServerConfiguration
  do throws(ConfigurationError) { configuration = try readConfiguration(config, flags, sql: sql) } catch {
    printErrors(error.lines)
    return 2
  }
  Allocator.separateArenas(forLanes: configuration.cores)
  do throws(StartupError) {
    if checkOnly {
      try Boot.check(configuration)
      print(configuration.text, terminator: "")
      return 0
    }
    try run(configuration, sql: sql)
  } catch {
    // If the log goes to standard error, the reason has already been printed there.
    if checkOnly || configuration.log.file != nil { printErrors([error.description]) }
    return 1
  }
}

private func readConfiguration(
  _ file: String?, _ flags: [(Setting, String)], sql: any SQLProvider.Type
) throws(ConfigurationError) -> ServerConfiguration {
  var raw = RawSettings()
  let variables = environmentVariables()
  if let file { try raw.readFile(file) }
  raw.readEnvironment(variables)
  for (setting, text) in flags { raw.readFlag(setting, text) }
  if file == nil, raw.values.isEmpty, raw.errors.isEmpty {
    throw ConfigurationError(
      "no configuration given: run filestored --config FILE (`fscluster init` generates it), or filestored --dev"
    )
  }
  var configuration = try ServerConfiguration(raw)
  configuration.testSwitches = try TestSwitches(variables, for: configuration, sql: sql)
  if configuration.testSwitches.playsNextRelease { configuration.supportedVersions = .nextRelease }
  return configuration
}

private func run(_ configuration: ServerConfiguration, sql: any SQLProvider.Type) throws(StartupError) -> Never {
  let output: LogOutput
  do throws(SystemError) { output = try LogOutput(file: configuration.log.file) } catch {
    throw StartupError("log: \(error)")
  }
  sql.containTraps()
  fs_crash_report_install(output.descriptor, configuration.logFormat == .json ? 1 : 0)
  let (level, recentLog) = (configuration.log.level.level, RecentLog())
  let log = Logger(label: "filestored") { _ in
    MultiplexLogHandler([
      LineLog(descriptor: output.descriptor, level: level, format: configuration.logFormat),
      RecentLog.Handler(recent: recentLog, logLevel: level),
    ])
  }
  let serviceManager = ServiceManager(environment: environmentVariables(), log: log)
  serviceManager?.report(status: "Recovering")
  let server: Server
  do throws(StartupError) { server = try Boot.start(configuration, sql: sql, log: log) } catch {
    log.error("failed to start", metadata: ["reason": "\(error)"])
    throw error
  }
  server.process?.logOutput = output
  server.process?.serviceManager = serviceManager
  server.diagnostics.recentLog = recentLog
  let code = serve(server, configuration, log)
  // The kernel may still use the buffers of sockets that did not close in time, so nothing is freed before exit.
  withExtendedLifetime(server) { exit(code) }
}

private func serve(_ server: Server, _ configuration: ServerConfiguration, _ log: Logger) -> Int32 {
  do throws(StartupError) { return try server.run() } catch {
    log.error("failed to start", metadata: ["reason": "\(error)"])
    if configuration.log.file != nil { printErrors([error.description]) }
    return 1
  }
}

private func printErrors(_ lines: [String]) {
  for line in lines {
    var text = "filestored: \(line)\n"
    text.withUTF8 { _ = write(2, $0.baseAddress, $0.count) }
  }
}

/// Returns the environment of the process.
private func environmentVariables() -> [(name: String, value: String)] {
  var variables: [(name: String, value: String)] = []
  var entry: UnsafeMutablePointer<UnsafeMutablePointer<CChar>?> = environ
  while let text = entry.pointee.map({ String(cString: $0) }) {
    if let equals = text.firstIndex(of: "=") {
      variables.append((String(text[..<equals]), String(text[text.index(after: equals)...])))
    }
    entry += 1
  }
  return variables
}
