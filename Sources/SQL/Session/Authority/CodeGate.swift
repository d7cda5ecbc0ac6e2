import FSSQLCatalog
import FSSQLPlanner
import FSSQLSyntax
import FSSQLTypes

/// Decides whether code may run as the current role under the session's `Authority`. This is the only place that does.
///
/// Code has up to two kinds of author: the owner of a function, who has written its body, and the roles that have chosen the call
/// and its arguments in a stored definition (`CodeAuthor`). None of them may gain rights:
///
///     a function, a procedure or a trigger    `RoutineRunner.invoke`          before each call
///     a built-in function with an effect      `Binder.guarded`                before each call in a stored definition
///     a read with the current role's rights   `Binder.finish`                 whenever the statement is planned
///
/// Functions are inlined only under PostgreSQL's rules, and the kind of authority is part of `PlanningScope.Key`. So no cached plan
/// or result skips the test.
struct CodeGate {
  private let access: SessionAccess
  private let statement: StatementContext
  private var identity: SessionIdentity { access.identity }

  init(_ access: SessionAccess, _ statement: StatementContext) {
    self.access = access
    self.statement = statement
  }

  /// Throws 42501. `choosers` are the authors of the definitions that contain the use.
  func check(_ use: CodeUse, chosenBy choosers: [CodeAuthor]) throws {
    let authority = identity.authority
    guard authority.testsCode else { return }
    if authority.kind == .system, let rejection = Self.neverRuns(use) { throw rejection }
    var authors = choosers
    // With one of these privileges, an author could have the same effect as itself.
    var sufficient: (privileges: Privileges, object: Securable)?
    switch use {
    case .routine(let routine):
      // Release 1.2 lets a trigger's condition call the functions of trusted roles.
      authors.removeAll { $0 == .unrecorded }
      if routine.isSecurityDefiner {
        sufficient = (.execute, Securable(routine, in: statement.database))
      } else {
        authors.insert(.role(routine.owner), at: 0)
      }
    case .sequence(let oid):
      sufficient = statement.catalog.relation(oid).map { ([.usage, .update], access.securable($0)) }
    case .builtIn, .read: break
    }
    for author in authors {
      guard case .role(let name) = author else { throw rejection(of: use, by: author) }
      guard !isTrusted(name, under: authority) else { continue }
      func allows(_ policy: AccessPolicy) -> Bool {
        let principal = Principal(name, in: policy)
        return principal.canSetRole(identity.user)
          || sufficient.map { !principal.privileges(on: $0.object).isDisjoint(with: $0.privileges) } == true
      }
      guard try allows(access.policy()) || allows(access.currentPolicy()) else { throw rejection(of: use, by: author) }
    }
  }

  /// An owner's trust ends where another role becomes the current one.
  private func isTrusted(_ author: String, under authority: Authority) -> Bool {
    let user = identity.user
    return author == user || author == Role.administratorName
      || user == authority.role && authority.trustedAuthors.contains(author)
  }

  /// The system authority trusts no author, because a superuser may have taken a definition over without a review.
  private static func neverRuns(_ use: CodeUse) -> SQLError? {
    if case .read = use { return nil }
    return SQLError(
      .insufficientPrivilege, "\(subject(of: use)) cannot run, because no role has requested this work",
      hint: "Run the statement yourself, as a client.")
  }

  private static func subject(of use: CodeUse) -> String {
    switch use {
    case .routine(let routine): "function \(routine.name)"
    case .builtIn(let name): "\(name) in a stored expression"
    case .sequence: "nextval in a stored expression"
    case .read: "the query of a view or a policy"
    }
  }

  private func rejection(of use: CodeUse, by author: CodeAuthor) -> SQLError {
    let subject = Self.subject(of: use)
    guard case .role(let name) = author else {
      return SQLError(
        .insufficientPrivilege, "\(subject) cannot run as role \"\(identity.user)\", because its author is unknown",
        hint: "Create the trigger again, or move its condition into a function.")
    }
    return SQLError(
      .insufficientPrivilege, "\(subject) would give role \"\(name)\" the rights of role \"\(identity.user)\"",
      hint: "Move the code into a SECURITY DEFINER function, so that it runs as that function's owner.")
  }
}
