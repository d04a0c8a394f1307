package serve

// serveClients starts to accept connections. A listener that fails ends the node.
func (s *serving) serveClients() {
	go func() { s.exit(s.http.Serve(s.listener)) }()
	if s.s3 != nil {
		go func() {
			s.awaitAuthority()
			s.exit(s.serveS3())
		}()
	}
}

// exit makes Run stop the node and return err. Only the first call counts.
func (s *serving) exit(err error) {
	select {
	case s.failed <- err:
	default:
	}
}
