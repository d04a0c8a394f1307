// Package sts implements AssumeRole, AssumeRoleWithWebIdentity and GetCallerIdentity of the AWS Security Token Service,
// and resolves the session tokens that it issues.
//
// A token is a sealed access.Session, so no node stores sessions (decision 75). The rules are in cluster/access.
//
// Read first: handler.go, then sessions.go.
package sts
