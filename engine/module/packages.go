package module

// PackageSet is a journal entry (Record) with the exact versions that a task installs. A later entry for the same task and host
// replaces an earlier one.
type PackageSet struct {
	// Task is the path of the task that installs them.
	Task   string         `json:"task"`
	Groups []PackageGroup `json:"groups"`
}

// PackageGroup lists hosts that get the same packages. An empty list of packages means that nothing may be installed on them.
type PackageGroup struct {
	Hosts    []string  `json:"hosts"`
	Packages []Version `json:"packages,omitempty"`
}

// TestedPackages is a journal entry (Record) with the versions that another cluster has been running, such as a test cluster.
// The run installs no other version of these packages.
type TestedPackages struct {
	// By names the other cluster.
	By       string            `json:"by"`
	Versions map[string]string `json:"versions"`
	// Kernels are those that its nodes have booted.
	Kernels []string `json:"kernels"`
	// Sources has the versions by source package.
	Sources map[string]string `json:"sources,omitempty"`
	// Repositories names the Proxmox VE and Ceph repositories that the other cluster uses.
	Repositories []string `json:"repositories,omitempty"`
}

// Kind names the record.
func (PackageSet) Kind() string { return "package_set" }

// Kind names the record.
func (TestedPackages) Kind() string { return "tested_packages" }
