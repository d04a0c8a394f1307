// Package principals has the rules of the access table: principals, their credentials, and the issuers and keys on
// which they depend. It caches nothing, and needs only the layer core. Who may make a change is decided before the
// change is proposed.
//
// A principal is a named holder of rights, and its credentials are tokens and S3 keys. An implicit principal is deleted
// with its last credential. A row's id stays when the row is changed, and each change gives it the table's next
// version. An account is a sum of rows and bytes that has a limit.
//
//	A/  the rows, by access.RowKey
//	H/  the totals
//	I/  indexes, including the one by version from which nodes read the changes
//	J/  usage by tenant and by principal
package principals
