//go:build !linux

package eventloop

// PeerUID is the user id of the process at the other end of a Unix socket. This system does not say.
func PeerUID(Socket) (uid uint32, ok bool) { return 0, false }
