// Package render encodes what many responses share: errors, JSON values, times and warnings. It has the only table from
// error code to HTTP status (errors.go).
package render
