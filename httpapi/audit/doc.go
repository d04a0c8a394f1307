// Package audit serves the records of all nodes under /audit, and the rules that say which data access is recorded.
//
// The operator is a principal with the action manage. It and a tenant each have their own rules for that tenant, and
// can change only those.
package audit
