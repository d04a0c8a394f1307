// Package audit serves the records of all nodes under /audit, and the rules that say which data access is recorded.
package audit
