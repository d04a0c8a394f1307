// Package admission decides which requests and connections a node serves, and for how long (docs/decisions/0035).
//
//   - A Gate has request slots for four classes of callers. Within a class, credit.Pool shares them fairly.
//   - A Session is the state of one connection: the slot and the credentials of its current request.
//   - Standing.Before orders the connections that a full listener may close.
//   - Hosts lists the names under which a node without tokens answers.
//
// It does no I/O and reads no clock.
//
// Read first: gate.go, session.go.
package admission
