package wire

// MaxAssignments is the maximum number of scopes in one Assign request.
const MaxAssignments = 4096
