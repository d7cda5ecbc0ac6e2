import FSSQLCatalog
import FSSQLSyntax
import FSSQLTypes
import FSSchema
import FSTables

/// Finds the routines whose results a backup's rows and index entries depend on, and in whose place the restored table will call a live
/// routine with another definition.
///
/// `RestorableObject.counterpart` compares only an object's own definition. A live function, operator or domain can pass that test, and
/// still call a function that has been replaced. A quoted body finds its functions by name, so restoring those too would not help.
struct ReplacedRoutines {
  /// An object of the backup that a table reaches.
  private struct Use: Hashable {
    var oid: OID
    /// Whether the caller finds the live object, even if the backup's one is restored beside it.
    var findsLiveObject: Bool
  }

  private let backup: BackedUpCatalog
  private let isRestored: (OID) -> Bool
  private let liveNamesakes: (RoutineDescriptor) -> [RoutineDescriptor]
  /// The backup's routines by name. Never iterated.
  private var named: [Name: [OID]] = [:]
  /// For each routine that has been read, the routines that its quoted body may call. Never iterated.
  private var calledByName: [OID: [OID]] = [:]

  /// `isRestored` takes an OID of the backup.
  init(
    _ backup: BackedUpCatalog, isRestored: @escaping (OID) -> Bool,
    liveNamesakes: @escaping (RoutineDescriptor) -> [RoutineDescriptor]
  ) {
    self.backup = backup
    self.isRestored = isRestored
    self.liveNamesakes = liveNamesakes
    for object in backup.objects.values where object is RoutineDescriptor {
      named[Name(object.name), default: []].append(object.oid)
    }
  }

  /// Returns the backup's versions of the replaced routines, each once.
  mutating func routines(usedBy table: TableDescriptor) -> [RoutineDescriptor] {
    var expressions: [StoredExpression] = table.allIndexes.flatMap { $0.expressions }
    expressions += table.checks.map { $0.expression }
    expressions += table.columns.compactMap { $0.generation }
    expressions += table.partitionKey?.expressions ?? []
    let direct: [OID] = expressions.flatMap { $0.objects } + Self.types(of: table.columns)
    var waiting: [Use] = direct.map { Use(oid: $0, findsLiveObject: false) }
    // Never iterated.
    var seen: Set<Use> = []
    var replaced: [RoutineDescriptor] = []
    while let use = waiting.popLast() {
      guard seen.insert(use).inserted, let object = backup.objects[use.oid] else { continue }
      let isLive = use.findsLiveObject || !isRestored(use.oid)
      waiting += Self.objects(usedBy: object).map { Use(oid: $0, findsLiveObject: isLive) }
      guard let routine = object as? RoutineDescriptor, routine.language != .c else { continue }
      waiting += routines(namedIn: routine).map { Use(oid: $0, findsLiveObject: true) }
      if isLive, isReplaced(routine), !replaced.contains(where: { $0.oid == routine.oid }) { replaced.append(routine) }
    }
    return replaced
  }

  private static func types(of columns: [ColumnDescriptor]) -> [OID] { columns.compactMap { $0.type.dependency } }

  /// The defaults and the triggers of a type or a relation do not decide which stored values are valid.
  private static func objects(usedBy object: any RestorableObject) -> [OID] {
    switch object.entry {
    case .table(let table): return types(of: table.columns)
    case .type(let type): return types(of: type.columns) + type.checks.flatMap { $0.expression.objects }
    default: return object.mentionedOIDs.filter { $0 != object.oid }
    }
  }

  private mutating func routines(namedIn routine: RoutineDescriptor) -> [OID] {
    guard routine.bodyForm == .string else { return [] }
    if let known = calledByName[routine.oid] { return known }
    let found: [OID] = Tokens.identifiers(in: routine.source).flatMap { named[Name($0)] ?? [] }
    calledByName[routine.oid] = found
    return found
  }

  private func isReplaced(_ old: RoutineDescriptor) -> Bool {
    let namesakes = liveNamesakes(old).filter { $0.parameters.count == old.parameters.count }
    return !namesakes.isEmpty && !namesakes.contains { Self.haveSameCode(old, $0) }
  }

  private static func haveSameCode(_ old: RoutineDescriptor, _ new: RoutineDescriptor) -> Bool {
    let keepsDefaults = zip(old.parameters, new.parameters).allSatisfy { before, after in
      before.defaultValue == nil || before.defaultValue?.text === after.defaultValue?.text
    }
    return keepsDefaults && old.source === new.source && old.isStrict == new.isStrict && old.settings == new.settings
  }
}
