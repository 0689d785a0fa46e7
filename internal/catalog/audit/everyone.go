package audit

// Everyone is the consumer of the entries that concern no single consumer, so that an index finds
// them. It is stored, so it never changes.
const Everyone = "(all)"
