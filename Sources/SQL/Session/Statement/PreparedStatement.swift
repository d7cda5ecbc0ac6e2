import FSPrimitives
import FSSQLCatalog
import FSSQLExecutor
import FSSQLOptimizer
import FSSQLPlanner
import FSSQLStorage
import FSSQLSyntax
import FSSQLTypes
import FSTables

/// A session's statement, with its recent plans.
///
/// A query or a modification that the `PlanCache` knows is not parsed until it needs a plan of its own, which it may never do. It
/// always keeps its own text, so every error comes from parsing and planning that text.
package final class PreparedStatement {
  package enum Kind: Sendable {
    case query, insert, update, delete, merge
    /// Any other statement.
    case utility
    /// The text has no statement.
    case empty

    var isWrite: Bool { self == .insert || self == .update || self == .delete || self == .merge }
  }

  /// The writer of the text, which decides what its names can mean.
  private enum Origin {
    case client
    /// The statement can also use the routine's variables.
    case routine
    /// See `Binder.forInternalText`.
    case server
  }

  package let text: [UInt8]
  /// The number of statements that precede this one in the text.
  let position: Int
  /// The part of the text that has this statement.
  private let range: Range<Int>
  package let kind: Kind
  /// Nil unless the kind is `utility`.
  package let utility: Syntax.Statement?
  /// The query or the modification that is planned. Nil until it has been parsed.
  private var syntax: Syntax.Statement?
  /// Nil if the statement cannot share its plan.
  private let shape: StatementShape?
  private var cachedSummary: StatementSummary?
  /// Where the last execution was counted, and the version of the settings, and so of the role, with which it began.
  package var statistics: (totals: StatementTotals, settingsVersion: Int)?

  /// Nil if the statement cannot have parameters.
  package var parameterTypes: [SQLType]?
  /// The types that Parse has declared, and the scope in which they resolved to `parameterTypes`.
  private var declared: (types: [SQLType], scope: PlanningScope)?
  /// The result's columns as they were described to the client. They must not change.
  package var description: [ResultColumn]??

  private var origin = Origin.client
  /// See `Binder.returnsRowKeys`.
  package var returnsRowKeys = false

  private var planned: KeptPlan?
  /// Whether the statement has offered a plan to the cache. A further one shows that it repeats.
  private var hasOfferedPlan = false
  private var variants = PlanVariants()
  /// The pool of the copy that `narrow` has returned, until `start`.
  private var selectedLeaves: OperatorPool?
  /// The parameters of the most recent plan if it has any for literals, with nulls in place of the statement's own.
  private var literalValues: [Datum] = []
  /// The engine whose cache has the plan. The session may have moved to another lane since.
  private var engine: SQLEngine

  /// Pays for the text and the syntax. The statements of one text share it.
  private let memory: MemoryReservation
  /// Pays for the values of the literals, for operators that are not shared, and for a plan that does not pay for itself because it is.
  private var planMemory: MemoryReservation?
  /// The part of that for the operators of the most recent plan.
  private var paidOperatorBytes = 0
  /// Pays for the name and the description of a named statement.
  private var registration: MemoryReservation?
  /// When a named statement was prepared, in microseconds since 2000, and whether PREPARE rather than Parse did so.
  package private(set) var preparedAt: Int64 = 0
  package var isFromSQL = false

  /// Estimates of the memory of a syntax tree and a plan, and of the parser's intermediate results, per byte of text.
  static var retainedBytesPerByte: Int { 24 }
  private static var parsingBytesPerByte: Int { 48 }
  /// A plan that is out of proportion to its text is not kept, so that idle sessions do not hold large constants.
  private static var keptPlanBytes: (base: Int, perByte: Int) { (1 << 20, 128) }
  /// A longer text is not normalized on the lane, and a larger plan does not run there.
  private static var laneTextBytesMax: Int { 4 << 10 }
  private static var lanePlanBytesMax: Int { 128 << 10 }

  private init(
    _ kind: Kind, syntax: Syntax.Statement?, text: [UInt8], position: Int = 0, range: Range<Int>,
    shape: StatementShape?, _ memory: MemoryReservation, _ engine: SQLEngine
  ) {
    self.kind = kind
    utility = kind == .utility ? syntax : nil
    self.syntax = kind == .utility ? syntax?.plannedPart : syntax
    self.text = text
    self.position = position
    self.range = range
    self.shape = kind == .utility ? nil : shape
    self.memory = memory
    self.engine = engine
  }

  // MARK: - Parsing

  /// Returns one element for each statement in the text, or an empty statement if there is none.
  package static func parse(_ text: [UInt8], _ session: SessionState) throws -> [PreparedStatement] {
    let size = measure(text, session)
    // A long string is both in the text and in the tree.
    let memory = try MemoryReservation(
      session.memory, bytes: 1_024 + size.other * retainedBytesPerByte + 2 * size.longStrings)
    let shape = StatementShape(text)
    if let shape, let known = known(text, shape, memory, session.node.engine) { return [known] }
    let parsed = try parseText(text, size, session)
    guard !parsed.isEmpty else {
      return [PreparedStatement(.empty, syntax: nil, text: text, range: 0..<0, shape: nil, memory, session.node.engine)]
    }
    let statements = parsed.enumerated().map { position, part in
      PreparedStatement(
        Kind(part.statement), syntax: part.statement, text: text, position: position, range: part.source.indices,
        shape: parsed.count == 1 ? shape : nil, memory, session.node.engine)
    }
    if parsed.count == 1, let shape, parsed[0].statement.isSharedWithoutPlan,
      let admission = session.node.engine.plans.admit(shape, bytes: text.count * retainedBytesPerByte)
    {
      session.node.engine.plans.add(statements[0].entry(for: shape, session), plan: nil, admission)
    }
    return statements
  }

  /// Returns the statement if the cache shows that its text would parse without an error.
  private static func known(_ text: [UInt8], _ shape: StatementShape, _ memory: MemoryReservation, _ engine: SQLEngine)
    -> PreparedStatement?
  {
    guard let (entry, plans) = engine.plans.find(shape) else { return nil }
    if let utility = entry.utility {
      guard utility.text.hasSameBytes(as: text) || shape.literals.isEmpty && (try? text.validatedText()) != nil else {
        return nil
      }
    } else {
      guard plans.contains(where: { $0.template.hasFixedLiterals(text, shape.literals) }),
        shape.comments.isEmpty && !shape.literals.contains(where: \.isString) || (try? text.validatedText()) != nil
      else { return nil }
    }
    let statement = PreparedStatement(
      entry.kind, syntax: entry.utility?.syntax, text: text,
      range: shape.range(within: entry.margins, textBytes: text.count), shape: shape, memory, engine)
    statement.cachedSummary = entry.summary
    return statement
  }

  /// The bytes of a text in `LongStrings`, and as many of the others as can be parsed.
  private typealias TextSize = (longStrings: Int, other: Int)

  private static func measure(_ text: [UInt8], _ session: SessionState) -> TextSize {
    guard text.count >= LongStrings.bytesMin else { return (0, text.count) }
    session.leaveLane()
    let longStrings = LongStrings(in: text).byteCount
    return (longStrings, min(text.count - longStrings, SQLLimits.queryBytesMax))
  }

  private static func parseText(_ text: [UInt8], _ size: TextSize, _ session: SessionState) throws -> [(
    statement: Syntax.Statement, source: ArraySlice<UInt8>
  )] {
    session.charge(work: Parser.work(bytes: text.count))
    let bytes = size.other * parsingBytesPerByte + size.longStrings
    let parsing = try MemoryReservation(session.memory, bytes: bytes)
    defer { parsing.releaseAll() }
    do { return try Parser.parseWithSources(text.validatedText()) } catch let error as SQLError {
      throw error.positioned(in: text)
    }
  }

  private func entry(for shape: StatementShape, _ session: SessionState) -> PlanCache.Entry {
    PlanCache.Entry(
      shape, kind: kind, utility: utility.map { (text, $0) }, summary: summary(session.node),
      margins: shape.margins(around: range, textBytes: text.count))
  }

  /// Returns a statement that is part of this one, as in PREPARE.
  package func inner(_ syntax: Syntax.Statement) -> PreparedStatement {
    PreparedStatement(
      Kind(syntax), syntax: syntax, text: text, position: position, range: range, shape: nil, memory, engine)
  }

  /// Returns the statements of a text for a routine. Their plans are never shared.
  static func parseNested(_ text: [UInt8], _ session: SessionState) throws -> [NestedStatement] {
    let size = measure(text, session)
    let memory = try MemoryReservation(
      session.memory, bytes: 1_024 + size.other * retainedBytesPerByte + 2 * size.longStrings)
    return try parseText(text, size, session).map {
      nested($0.statement, in: text, range: $0.source.indices, memory, session)
    }
  }

  /// Returns the statements of a text that a routine has built. A query or a modification shares its plan as a client's does.
  static func parseDynamic(_ text: [UInt8], arguments: [Datum], types: [SQLType], _ session: SessionState) throws
    -> [NestedStatement]
  {
    try parse(text, session).filter { $0.kind != .empty }.map { statement in
      if let syntax = statement.utility {
        return nested(syntax, in: text, range: statement.range, statement.memory, session)
      }
      statement.parameterTypes = types.isEmpty ? nil : types
      return NestedStatement(statement, arguments: arguments)
    }
  }

  static func nested(
    _ syntax: Syntax.Statement, in text: [UInt8], range: Range<Int>, _ memory: MemoryReservation,
    _ session: SessionState
  ) -> NestedStatement {
    let statement = PreparedStatement(
      Kind(syntax), syntax: syntax, text: text, range: range, shape: nil, memory, session.node.engine)
    statement.origin = .routine
    return NestedStatement(statement, syntax)
  }

  /// Returns a query or a modification that the server has written. It bypasses the `PlanCache`, in which a client could leave a
  /// plan for the same text.
  static func parseInternal(_ text: [UInt8], parameterTypes: [SQLType], _ session: SessionState) throws
    -> PreparedStatement
  {
    let parsed = try parseNested(text, session)
    precondition(parsed.count == 1 && parsed[0].kind != .utility, "the text is one query or modification")
    let statement = parsed[0].prepared
    statement.origin = .server
    statement.parameterTypes = parameterTypes
    return statement
  }

  /// Like `inner`, for the query of a routine's cursor.
  func nestedCursor(_ query: Syntax.Query) -> PreparedStatement {
    let statement = inner(.query(query))
    statement.origin = .routine
    statement.returnsRowKeys = true
    return statement
  }

  /// Charges what the session keeps for a statement with this name and these result columns. Throws 53200.
  package func chargeRegistration(as name: String, columns: [ResultColumn]?, _ session: SessionState) throws {
    let bytes =
      name.utf8.count + (parameterTypes?.count ?? 0) * MemoryLayout<SQLType>.stride
      + (columns?.count ?? 0) * MemoryLayout<ResultColumn>.stride
    registration = try MemoryReservation(session.memory, bytes: bytes)
    preparedAt = session.timer.startTime
  }

  // MARK: - Traits

  package var endsTransaction: Bool {
    switch utility {
    case .transaction(.commit), .transaction(.rollback), .transaction(.prepare): true
    default: false
    }
  }

  /// Whether running the statement again after a rollback has the same effect as running it once.
  package var isRetryable: Bool {
    switch utility {
    case nil: kind != .empty
    case .call, .anonymousBlock: true
    case .execute, .maintenance, .notification, .access: true
    case .definition(let definition): !definition.isConcurrent
    default: false
    }
  }

  /// Whether the statement may take a new snapshot or write rows, which an open cursor must not see.
  package var disturbsCursors: Bool {
    switch utility {
    case .cursor(.fetch), .cursor(.close): false
    default: kind != .empty && !endsTransaction
    }
  }

  /// Whether the statement leaves the schema, the settings and the transaction in place, so that a `ParkedQuery` can outlast it.
  var allowsParkedQueries: Bool {
    switch utility {
    case nil, .cursor, .show, .prepare, .deallocate, .notification: true
    case .transaction(.savepoint), .transaction(.release), .transaction(.rollbackTo): true
    default: false
    }
  }

  /// The kind of statement. It has nothing of the statement's text.
  package var spanName: String {
    switch utility {
    case nil where kind == .merge: "MERGE"
    case nil: kind == .insert ? "INSERT" : kind == .update ? "UPDATE" : kind == .delete ? "DELETE" : "SELECT"
    case .copy: "COPY"
    case .explain: "EXPLAIN"
    case .definition(let definition): definition.tag
    case .transaction(.begin): "BEGIN"
    case .transaction(.commit): "COMMIT"
    case .transaction(.rollback): "ROLLBACK"
    case .set: "SET"
    case .call: "CALL"
    case .anonymousBlock: "DO"
    case .execute: "EXECUTE"
    default: "statement"
    }
  }

  // MARK: - Texts

  /// The start of the text of this statement, as it was written.
  package var excerpt: String {
    if case .subscription? = utility { return auditedText(hidesConstants: false) }
    return String(decoding: text[range].prefix(4 << 10), as: UTF8.self)
  }

  /// Returns the whole text of this statement without its constants and comments, so that it can be logged.
  package func normalizedText() -> String { String(utf8: StatementNormalizer.normalize(text[range])) }

  /// The part of the text that has this statement, with the comments before it.
  var ownText: ArraySlice<UInt8> { text[range] }
  /// False if the statement is known to be all of `ownText`, unlike the query in EXPLAIN or PREPARE.
  var mayBeEnclosed: Bool { shape == nil }
  var hasLongText: Bool { range.count > Self.laneTextBytesMax }

  package func summary(_ node: NodeClient) -> StatementSummary {
    if let cachedSummary { return cachedSummary }
    if hasLongText { node.leaveLane() }
    let summary = StatementSummary(normalized: StatementNormalizer.normalize(text[range]))
    cachedSummary = summary
    return summary
  }

  /// Returns the text of this statement alone, without comments. Passwords are always replaced with `?`.
  package func auditedText(hidesConstants: Bool) -> String {
    RedactedText(text[range], hidesConstants: hidesConstants, bytesMax: AuditRecord.textBytesMax).text
  }

  // MARK: - Planning

  /// Resolves `parameterTypes`, and returns the columns of the query or the modification that this statement is or contains.
  /// Throws `StaleCatalog`, because the types are final only if the catalog is current.
  package func resolveTypes(_ session: SessionState) throws -> [ResultColumn]? {
    let scope = session.planningScope()
    let types = parameterTypes ?? []
    if let (shared, values) = findShared(in: scope, session, where: { types.isIdentical(to: $0.declaredTypes) }) {
      if shared.plan.usesCatalog { try session.transaction.requireCurrentCatalog() }
      releasePlan()
      try install(shared, values, in: scope, session)
      parameterTypes = shared.parameterTypes
      declared = (types, scope)
      return shared.plan.result
    }
    return try binding(session) { binder, syntax in
      binder.purpose = .description
      let bound = try binder.bind(syntax)
      if binder.usesCatalog { try session.transaction.requireCurrentCatalog() }
      parameterTypes = binder.parameterTypes
      declared = (types, scope)
      return bound.procedure.map { $0.resultColumns } ?? bound.result
    }
  }

  /// Returns a copy whose text can have any parameters, for `EXPLAIN (GENERIC_PLAN)`. Throws like `resolveTypes`.
  func withUnboundParameters(_ session: SessionState) throws -> PreparedStatement {
    let copy = inner(try parsed(session))
    copy.parameterTypes = parameterTypes ?? []
    _ = try copy.resolveTypes(session)
    return copy
  }

  /// Returns the memory of the plan that `plan` has just returned.
  func byteCount(of plan: StatementPlan) -> Int { plan.memory?.bytes ?? planned?.shared?.byteCount ?? 0 }

  /// Returns the plan of the query or the modification that this statement is or contains. The catalog is not yet checked.
  ///
  /// The plan may be valid only for these parameters, or in a routine for the current values of the variables.
  package func plan(_ session: SessionState, for parameters: [Datum] = []) throws -> StatementPlan {
    let scope = session.planningScope()
    if planned?.scope !== scope { try replan(in: scope, session) }
    guard let plan = planned?.plan else { return try makePlan(in: scope, parameters, session) }
    if planned?.needsPreparation == true { return try prepare(plan, in: scope, parameters, session) }
    return plan
  }

  /// Leaves the lane for a large plan, and replaces one that was made for other values or has the policies of another role.
  @inline(never) private func prepare(
    _ kept: StatementPlan, in scope: PlanningScope, _ parameters: [Datum], _ session: SessionState
  ) throws
    -> StatementPlan
  {
    func serves(_ plan: StatementPlan, _ literals: [Datum]) -> Bool {
      guard Self.hasCurrentPolicies(plan, session) else { return false }
      guard !plan.assumptions.isEmpty else { return true }
      guard let own = ownValues(parameters, or: plan.variables, session) else { return false }
      let inputs = FixedValue.Inputs(parameters: own, literals: literals, session.statement)
      return plan.assumptions.allSatisfy { $0.holds(inputs) }
    }
    if !serves(kept, literalValues), let old = planned.take() {
      let found = variants.position(where: serves).map { variants.remove(at: $0) }
      variants.add((old, literalValues))
      if let found {
        planned = found.kept
        planned?.scope = scope
        literalValues = found.literals
      } else {
        try installShared(in: scope, session, if: serves)
      }
    }
    if planned?.isLarge == true { session.leaveLane() }
    return try planned?.plan ?? makePlan(in: scope, parameters, session)
  }

  private static func hasCurrentPolicies(_ plan: StatementPlan, _ session: SessionState) -> Bool {
    plan.policySelections.isEmpty || PolicySelector(session.access, session.settings, session.statement).allows(plan)
  }

  /// Returns nil if the caller has not given the parameters, or if a variable has no value of its type.
  private func ownValues(_ parameters: [Datum], or variables: [Variable], _ session: SessionState) -> [Datum]? {
    guard origin != .routine else { return try? session.nested.currentValues(of: variables) }
    return parameters.count == parameterTypes?.count ? parameters : nil
  }

  /// Keeps the plan if it is valid in a new scope, and otherwise looks for a shared one.
  @inline(never) private func replan(in scope: PlanningScope, _ session: SessionState) throws {
    if planned?.scope.key.matches(scope.key) == true {
      planned?.scope = scope
      return
    }
    releasePlan()
    engine = session.node.engine
    try installShared(in: scope, session) { _, _ in true }
  }

  private func installShared(
    in scope: PlanningScope, _ session: SessionState, if serves: (StatementPlan, [Datum]) -> Bool
  ) throws {
    let types = parameterTypes ?? []
    // A plan that Parse cannot find is made again.
    let declaredTypes = parameterTypes == nil ? nil : declaredTypes(in: scope)
    let found = findShared(in: scope, session, serving: serves) { shared in
      types.isIdentical(to: shared.parameterTypes) && (declaredTypes == nil || shared.declaredTypes == declaredTypes)
    }
    if let (shared, values) = found { try install(shared, values, in: scope, session) }
  }

  /// Returns the types that Parse would have to declare now in order to get `parameterTypes`, if they are known.
  private func declaredTypes(in scope: PlanningScope) -> [SQLType]? {
    guard parameterTypes != nil else { return [] }
    return declared.flatMap { $0.scope.key.matches(scope.key) ? $0.types : nil }
  }

  /// Returns a plan that serves this statement's literals, and their values.
  private func findShared(
    in scope: PlanningScope, _ session: SessionState,
    serving serves: (StatementPlan, [Datum]) -> Bool = { _, _ in true }, where fits: (SharedPlan) -> Bool
  ) -> (
    plan: SharedPlan, values: [Datum]
  )? {
    guard let shape, let (_, plans) = engine.plans.find(shape) else { return nil }
    for shared in plans where shared.isValid(in: scope) && fits(shared) && Self.hasCurrentPolicies(shared.plan, session)
    {
      if let values = shared.template.parameters(for: text, literals: shape.literals, session.statement),
        serves(shared.plan, values)
      {
        return (shared, values)
      }
    }
    return nil
  }

  private func install(_ shared: SharedPlan, _ values: [Datum], in scope: PlanningScope, _ session: SessionState) throws
  {
    literalValues = values
    planned = KeptPlan(shared.plan, in: scope, shared: shared, isLarge: shared.byteCount > Self.lanePlanBytesMax)
    planned?.clearance = engine.plans.countHit(on: shared)
    try chargePlan(session)
  }

  @inline(never) private func makePlan(in scope: PlanningScope, _ parameters: [Datum], _ session: SessionState) throws
    -> StatementPlan
  {
    engine.plans.countMiss()
    let tracker = LiteralTracker(
      text: text, literals: shape?.literals ?? [], parameterCount: parameterTypes?.count ?? 0,
      mode: session.settings.current.planCacheMode, session.statement)
    let plan: StatementPlan
    do {
      plan = try binding(session, literals: tracker) { binder, syntax in
        if origin != .server { binder.inlining.enable() }
        binder.acceptsNewParameters = false
        tracker.provideParameters { self.ownValues(parameters, or: binder.variables, session) }
        return try Optimizer.optimize(
          binder.bind(syntax), literals: tracker, isCursor: returnsRowKeys,
          hints: origin == .server ? nil : session.hintFinder.hints(of: self), session.statement)
      }
    } catch {
      tracker.finish()
      throw error
    }
    let literals = tracker.finish()
    literalValues = literals.parameters
    plan.assumptions = literals.assumptions
    try plan.memory?.add(literals.template.byteCount + (plan.hintReport?.byteCount ?? 0))
    let bytes = plan.memory?.bytes ?? 0
    if bytes > Self.lanePlanBytesMax { session.leaveLane() }
    // Another thread may have brought a newer directory since the scope was determined.
    let isKept =
      !plan.hasTransientValues && bytes <= Self.keptPlanBytes.base + Self.keptPlanBytes.perByte * range.count
      && session.planningScope().key.matches(scope.key)
    if isKept { keep(plan, literals.template, bytes: bytes, in: scope, session) }
    try chargePlan(session)
    return plan
  }

  /// Keeps a new plan for the next execution, and adds it to the cache if it can serve other sessions.
  ///
  /// A plan that the cache turns away is not kept either. A second execution then plans again, and shares its plan.
  private func keep(
    _ plan: StatementPlan, _ template: LiteralTemplate, bytes: Int, in scope: PlanningScope, _ session: SessionState
  ) {
    #if PLANTED_BUGS
      let isShareable = scope.isShareable || PlantedBug.uncommittedPlanShared.isPlanted
    #else
      let isShareable = scope.isShareable
    #endif
    let isLarge = bytes > Self.lanePlanBytesMax
    let types = parameterTypes ?? []
    let declaredTypes = (description ?? plan.result) == plan.result ? declaredTypes(in: scope) : nil
    let sharedBytes = 1_024 + bytes
    // A type that was resolved in an older catalog may lack labels or fields.
    guard let shape, isShareable, sharedBytes <= engine.plans.statementBytesMax,
      declaredTypes != nil || types.allSatisfy({ $0.definition == nil })
    else {
      planned = KeptPlan(plan, in: scope, shared: nil, isLarge: isLarge)
      return
    }
    let isRepeated = exchange(&hasOfferedPlan, with: true)
    guard let admission = engine.plans.admit(shape, bytes: sharedBytes, isRepeated: isRepeated) else { return }
    plan.memory = nil
    let shared = SharedPlan(
      plan, template, scope: scope.key, parameterTypes: types, declaredTypes: declaredTypes, byteCount: sharedBytes)
    engine.plans.add(entry(for: shape, session), plan: shared, admission)
    planned = KeptPlan(plan, in: scope, shared: shared, isLarge: isLarge)
    planned?.isUntried = true
  }

  /// Returns the query or the modification that is planned.
  package func parsed(_ session: SessionState) throws -> Syntax.Statement {
    let parsed = try syntax ?? Self.parseText(text, Self.measure(text, session), session)[0].statement
    syntax = parsed
    return parsed
  }

  /// Calls `body` with a binder for the cached catalog. Throws `StaleCatalog` if a newer one may not cause the same error.
  private func binding<Result>(
    _ session: SessionState, literals: LiteralTracker? = nil, _ body: (Binder, Syntax.Statement) throws -> Result
  ) throws -> Result {
    let parsed = try parsed(session)
    let names = session.cachedNames
    let binder =
      origin == .server
      ? Binder.forInternalText(session.statement, catalog: names.catalog, parameterTypes: parameterTypes)
      : Binder(session.statement, names: names, parameterTypes: parameterTypes, literals: literals)
    binder.returnsRowKeys = returnsRowKeys
    if origin == .routine { session.nested.addNames(to: binder) }
    do { return try body(binder, parsed) } catch let error as SQLError
      where binder.usesCatalog && error.mayStemFromOldCatalog
    {
      try session.node.perform(.refreshDirectory)
      let current = try session.names().catalog
      guard current.stored === names.catalog.stored, current.directory === names.catalog.directory else {
        throw StaleCatalog()
      }
      if error.state == .undefinedTable { try session.transaction.definitions.checkForMissedConversion() }
      if parsed.locksRows { try Self.awaitSchemaChanges(of: binder.referencedTables, session) }
      throw error
    }
  }

  /// Waits for the schema changes that might make a statement valid. Throws `StaleCatalog` if one has committed.
  ///
  /// PostgreSQL locks a table before it resolves the columns. Here a table is locked when the plan runs, and so not after an error.
  private static func awaitSchemaChanges(of tables: [OID], _ session: SessionState) throws {
    let transaction = session.transaction
    guard !transaction.isReadOnly, !session.node.isStandby else { return }
    let known = transaction.stored
    try transaction.lockDescriptors(tables.filter { known.row(of: $0) != nil }, .accessShare)
    guard transaction.stored === known else { throw StaleCatalog() }
  }

  /// Throws 53200.
  private func chargePlan(_ session: SessionState) throws {
    var bytes = (planned?.byteCount ?? 0) + variants.byteCount
    for value in literalValues { bytes += value.byteCount }
    let reservation = planMemory ?? MemoryReservation(session.memory)
    planMemory = reservation
    try reservation.resize(to: bytes)
    paidOperatorBytes = planned?.ownOperatorBytes ?? 0
  }

  func releasePlan() {
    planned = nil
    selectedLeaves = nil
    variants.removeAll()
  }

  // MARK: - Running

  /// Returns the most recent clearance for the plan that is kept, and the scope in which it runs. Returns nil for any other plan.
  func clearance(of plan: StatementPlan) -> (clearance: PlanClearance?, scope: PlanningScope)? {
    guard planned?.plan === plan, let scope = planned?.scope else { return nil }
    return (planned?.clearance, scope)
  }

  func keep(_ clearance: PlanClearance, for plan: StatementPlan) {
    guard planned?.plan === plan else { return }
    planned?.clearance = clearance
    if let shared = planned?.shared { engine.plans.keep(clearance, for: shared) }
  }

  /// Returns the values of all parameters of the most recent plan, given those of the statement's own.
  @inline(__always) func addingLiterals(to parameters: [Datum]) -> [Datum] {
    guard !parameters.isEmpty else { return literalValues }
    guard !literalValues.isEmpty else { return parameters }
    var values = literalValues
    for position in parameters.indices { values[position] = parameters[position] }
    return values
  }

  /// Returns the copy of a plan for the leaves that these parameters select, or else the plan itself (Docs/Decisions/0205).
  @inline(never) func narrow(_ plan: StatementPlan, for parameters: [Datum], _ session: SessionState) -> StatementPlan {
    selectedLeaves = session.leafSelector.select(
      in: operators(of: plan) ?? PlanOperators(plan), parameters: addingLiterals(to: parameters), session.statement)
    return selectedLeaves?.statement ?? plan
  }

  /// Returns nil unless the plan is the one that is kept.
  @inline(__always) private func operators(of plan: StatementPlan) -> PlanOperators? {
    guard planned?.plan === plan else { return nil }
    if planned?.operators.isClosed == true { planned?.renewOperators() }
    return planned?.operators
  }

  /// Starts the plan that `plan` has just returned, or a copy of it. A modification runs to completion here.
  package func start(_ plan: StatementPlan, parameters: [Datum], _ session: SessionState) throws -> Execution {
    let context = session.statement
    let values = addingLiterals(to: parameters)
    for value in literalValues where value.byteCount > SQLLimits.smallValueBytes {
      context.noteValue(bytes: value.byteCount)
    }
    let leaves = selectedLeaves.take()
    let isUntried = planned?.isUntried == true
    if isUntried { planned?.isUntried = false }
    guard let pool = leaves?.statement === plan ? leaves : isUntried ? nil : operators(of: plan)?.root else {
      return try Execution(plan, parameters: values, context)
    }
    let instance = try pool.take(context)
    planned?.operators.noteUse()
    if planned?.ownOperatorBytes ?? 0 != paidOperatorBytes { try chargePlan(session, orReturn: instance, to: pool) }
    return try Execution(instance, from: pool, parameters: values, context)
  }

  @inline(never) private func chargePlan(
    _ session: SessionState, orReturn instance: CompiledPlan, to pool: OperatorPool
  )
    throws
  {
    do { try chargePlan(session) } catch {
      pool.keep(instance)
      throw error
    }
  }

  /// Throws if the result's columns are not those that the client knows.
  package func check(_ columns: [ResultColumn]?) throws {
    guard let description else { return }
    guard description != columns else {
      // Comparing an array with itself takes one step.
      self.description = .some(columns)
      return
    }
    if let description, let columns,
      description.elementsEqual(
        columns, by: { $0.name === $1.name && $0.type == $1.type && $0.modifier == $1.modifier })
    {
      return
    }
    var error = SQLError(.featureNotSupported, "cached plan must not change result type")
    error.routine = "RevalidateCachedQuery"
    throw error
  }
}

extension PreparedStatement.Kind {
  init(_ syntax: Syntax.Statement) {
    switch syntax {
    case .query: self = .query
    case .modification(let modification):
      switch modification.action {
      case .insert: self = .insert
      case .update: self = .update
      case .delete: self = .delete
      case .merge: self = .merge
      }
    default: self = .utility
    }
  }
}

extension Syntax.Statement {
  /// The query or the modification in EXPLAIN or DECLARE. Any other statement stands for itself.
  var plannedPart: Syntax.Statement {
    switch self {
    case .explain(let inner, _): inner
    case .cursor(.declare(_, let query, _, _, _)): .query(query)
    default: self
    }
  }

  /// Whether this is a modification, or a query with a locking clause at its top level.
  var locksRows: Bool {
    switch self {
    case .modification: true
    case .query(let query): !query.locking.isEmpty
    default: false
    }
  }

  /// Whether this is a statement without a plan that clients repeat. Those that can contain a password are not.
  var isSharedWithoutPlan: Bool {
    switch self {
    case .transaction, .set, .show, .discard, .deallocate, .setConstraints, .notification(.unlisten): true
    default: false
    }
  }
}

extension SQLError {
  /// Whether the statement might succeed with a newer catalog.
  package var mayStemFromOldCatalog: Bool {
    guard cause == nil else { return false }
    return state == .objectNotInPrerequisiteState
      || ["0A", "22", "23", "3F", "42", "44"].contains(state.code.prefix(2))
  }
}
