extension Syntax {
  /// A statement about a subscription. A connection string may contain a password.
  package struct SubscriptionCommand: Sendable {
    package enum Action: Sendable {
      case create(connection: String, publications: [String])
      case drop(ifExists: Bool)
      case alter(Change)
    }

    package enum Change: Sendable {
      case connection(String)
      case setPublications([String])
      case addPublications([String])
      case dropPublications([String])
      /// These have their arguments in `options`.
      case refresh, setOptions, setEnabled, skip
      case rename(String)
      case setOwner(RoleName)
      case comment(String?)
    }

    package let name: String
    package let action: Action
    package var options: [Option] = []

    package var tag: String {
      switch action {
      case .create: "CREATE SUBSCRIPTION"
      case .drop: "DROP SUBSCRIPTION"
      case .alter(.comment): "COMMENT"
      case .alter: "ALTER SUBSCRIPTION"
      }
    }
  }
}
