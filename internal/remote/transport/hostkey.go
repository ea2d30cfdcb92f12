package transport

// HostKey is the key that a host shows.
type HostKey struct {
	// Line is the key as in a .pub file, Kind its type, Fingerprint "SHA256:…".
	Line, Kind, Fingerprint string
	Trusted                 bool
	// Known are the fingerprints of the keys that this machine has for the host.
	Known []string
}
