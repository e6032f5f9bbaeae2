package txn

// Handle is what broker.Transactions is defined as. A conversion to it gives the packages under
// broker the service, which the public type must not expose.
type Handle struct{ service *Service }

// NewHandle wraps a service.
func NewHandle(s *Service) *Handle { return &Handle{s} }

// ServiceOf returns the service in a handle.
func ServiceOf(h *Handle) *Service { return h.service }
