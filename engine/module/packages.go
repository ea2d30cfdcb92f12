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

// PackageKeeper is an optional interface of a Target. It pins the package versions of a run, also across a resume.
//
// installer is the name of a module. The versions bind the host's first task with that module, starting at the calling task.
// For example, a download task passes "upgrade" to pin the versions that the later upgrade task installs.
type PackageKeeper interface {
	// PinnedPackages returns the set of a host, and whether it has one.
	PinnedPackages(installer, host string) ([]Version, bool)
	// PinPackages records the sets of some hosts at once. During planning, they take effect only when the plan is approved.
	PinPackages(installer string, byHost map[string][]Version)
	// NextModule returns which of the given modules runs next on a host, starting at the calling task; "" if none does.
	// A download uses it to find out whether the installer comes before any task that changes the repositories.
	NextModule(host string, among ...string) string
	// TestedPackages is nil if the run is not bound to another cluster.
	TestedPackages() *TestedPackages
}
