import FSNode

// Aliases for Node types whose names are ambiguous here, because Checkers has similar ones.
typealias ClientOperation = Operation
typealias NodeReply = Reply
