// Package pipeline defines the steps that every request takes, whatever its protocol:
//
//	parse ─▶ authenticate ─▶ authorize ─▶ admit ─▶ validate attributes ─▶ call the store
//
// A protocol parses, authenticates and authorizes in its own way. It then passes a Caller to Request.Admit, validates
// attributes with model.Meta, and reads the body only through Request.Body.
package pipeline
