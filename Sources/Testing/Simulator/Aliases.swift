import FSAPI

// Aliases for API types whose names are ambiguous here, because Checkers has similar ones.
typealias ClientOperation = Operation
typealias NodeReply = Reply
