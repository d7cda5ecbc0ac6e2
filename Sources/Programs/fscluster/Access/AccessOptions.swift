import ArgumentParser
import FSAdmin

/// The options and the output that the commands for users, roles and privileges share.
struct AccessOptions: ParsableArguments {
  @Flag(help: "Print the result as JSON.") var json = false
  @OptionGroup var connection: ConnectionOptions

  func connect() throws(CommandError) -> Cluster { try Cluster(connection.clientConfiguration()) }

  /// Prints what was done to a role.
  func report(_ result: String, _ role: SQLName) {
    Console.out(
      json ? Console.json(["result": result, "role": role.text]) : "\(result) role \(Pretty.printable(role.text))")
  }

  /// Prints a statement that has run. It must not contain a password.
  func report(_ result: String, statement: String) {
    Console.out(json ? Console.json(["result": result, "statement": statement]) : Pretty.printable(statement))
  }

  /// Prints a table of roles, or a JSON object with the list under `key`.
  func print(_ roles: [RoleInfo], as key: String) {
    guard !json else { return Console.out(Console.json([key: roles])) }
    let rows = roles.map { role in
      let attributes = [
        ("login", role.login), ("password", role.password), ("superuser", role.superuser), ("createdb", role.createdb),
        ("createrole", role.createrole),
      ]
      return [role.name, attributes.filter(\.1).map(\.0).joined(separator: ", "), role.roles.joined(separator: ", ")]
    }
    Pretty.table([["name", "attributes", "member of"]] + rows).forEach(Console.out)
  }
}
