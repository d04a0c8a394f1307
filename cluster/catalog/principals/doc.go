// Package principals has the rules of the access table: principals, their credentials, and the issuers and keys on
// which they depend. It caches nothing, and needs only the layer core. Who may make a change is decided before the
// change is proposed.
//
//	A/  the rows, by access.RowKey
//	H/  the totals
//	I/  indexes, including the one by version from which nodes read the changes
//	J/  usage by tenant and by principal
package principals
