import FSSQLCatalog
import FSSQLSyntax
import FSSQLTypes
import FSVectors

extension IndexRule {
  /// How an approximate index encodes its key. Nil for any other index, and if the key has no declared dimensions or too many.
  package var codeFormat: CodeFormat? {
    guard index.method.isApproximate, let key = keys.first,
      let metric = OperatorClass.metric(named: index.columns[0].operatorClass)
    else { return nil }
    return CodeFormat(metric, of: key.type.base.embeddingKind, dimensions: Int(key.modifier))
  }
}
