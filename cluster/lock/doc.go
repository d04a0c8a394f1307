// Package lock has the rules of object lock: when a version is protected, and how its lock may change (docs/design.md
// "Object lock"). The catalog applies them. No function changes its arguments, and every lock may be nil.
//
// It imports cluster/model and messages.
package lock
