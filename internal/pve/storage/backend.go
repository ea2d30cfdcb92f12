package storage

// Backend is what a storage needs to be there before Proxmox can use it: an export on a server, a pool or a volume group on nodes.
type Backend struct {
	Type string
	// Server is a name or an address, Name what it exports: a folder, share, target or datastore.
	Server, Name       string
	Username, Password string
	Pool, Group        string // of ZFS and LVM; a thin pool is "vg/thin"
	Namespace          string // of a datastore
	Nodes              []string
}
