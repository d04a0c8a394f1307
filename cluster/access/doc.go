// Package access defines credentials, makes every access decision, and plans the changes of the cluster's access rows.
// A table stores only the hash of a token, never the token itself.
//
// One invalid entry makes a whole token file invalid. A partly loaded table would mislead the operator about which
// tokens work.
//
// A secret is 256 random bits, so an unsalted SHA-256 is enough to keep it: there is
// nothing to guess that a slow hash would protect.
//
// Terms, in addition to those under "Access" in docs/glossary.md:
//
//   - A method that "plans" a change returns a ChangeAccess for the caller to propose. It changes no table.
//   - A change "requires" a row if the catalog must reject it once that row has changed.
//   - A caller "covers" a principal if it manages that tenant and has all of the principal's rights.
//   - A person is the holder of a credential, as named by Person. A credential "goes back to" its holder and to all its
//     creators, which together are its lineage.
//   - A sign-in is the use of an issuer's JWT. A mapping gives a principal to the JWTs whose claims match it.
//   - A fact is the value that a request has for a condition key of a policy.
//
// Includes, Covers, Reaches and Usable answer a question with an error: nil means yes. In a row, the tenant "" stands
// for the cluster. An implicit principal is created with its first credential, and deleted with its last.
//
// Read first: decide.go, which decides the requests of all interfaces; then operations.go and table.go.
package access
