package clienttest

import (
	"io"
	"net/http"
)

// Answer is a canned response for Say. A status of 300 and above is an error with Body as its code.
type Answer struct {
	Status int // 0: 200
	Body   string

	Message string            // of an error; empty: a default text
	Details map[string]string // of an error
}

// Asked records a request that got a canned response.
type Asked struct {
	Line, Body, IfMatch string // Line: method, path below the base, query
}

// Say registers canned responses for a method and a path below the API's base, such as "GET /cluster/jobs". The query
// is ignored. Requests get the responses in turn, and the last one is repeated.
func (s *Server) Say(line string, answers ...Answer) {
	s.Lock()
	defer s.Unlock()
	if s.answers == nil {
		s.answers = map[string][]Answer{}
	}
	s.answers[line] = answers
}

// sendCanned sends the canned response for a request, and reports whether there was one.
func (s *Server) sendCanned(w http.ResponseWriter, r *http.Request, route string) bool {
	s.Lock()
	line := r.Method + " " + route
	answers := s.answers[line]
	if len(answers) == 0 {
		s.Unlock()
		return false
	}
	if len(answers) > 1 {
		s.answers[line] = answers[1:]
	}
	body, _ := io.ReadAll(r.Body)
	if r.URL.RawQuery != "" {
		line += "?" + r.URL.RawQuery
	}
	s.Asked = append(s.Asked, Asked{Line: line, Body: string(body), IfMatch: r.Header.Get("If-Match")})
	s.Unlock()
	a := answers[0]
	if a.Status >= 300 {
		if a.Message == "" {
			a.Message = "refused by the test"
		}
		fail(w, a.Status, a.Body, a.Message, a.Details)
		return true
	}
	if a.Status != 0 {
		w.WriteHeader(a.Status)
	}
	_, _ = io.WriteString(w, a.Body)
	return true
}
