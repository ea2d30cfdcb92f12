package pve

import "github.com/pxrun/pxrun/internal/pve/frame"

// File is the path of a file below /etc/pve.
type File string

// The files that several probes read.
const (
	StorageFile     File = "storage.cfg"
	ReplicationFile File = "replication.cfg"
	JobsFile        File = "jobs.cfg"
	DatacenterFile  File = "datacenter.cfg"
	UsersFile       File = "user.cfg"
	CephFile        File = "ceph.conf"
	HAGroupsFile    File = "ha/groups.cfg"
	HARulesFile     File = "ha/rules.cfg"
	HAManagerFile   File = "ha/manager_status"
	MembersFile     File = ".members"
	GuestsFile      File = ".vmlist"
	RRDFile         File = ".rrd"
)

// Read reads the whole file. Forms and stored reports identify the answer by the given name.
func (f File) Read(name string) frame.Read { return frame.File(name, "/etc/pve/"+string(f)) }
