package module

// PackageSet is a Record of the exact versions that a task of a run installs. For a host, the latest one counts.
type PackageSet struct {
	// Task is the path of the task that installs them.
	Task   string         `json:"task"`
	Groups []PackageGroup `json:"groups"`
}

// PackageGroup are hosts that get the same packages. Without packages they get none.
type PackageGroup struct {
	Hosts    []string  `json:"hosts"`
	Packages []Version `json:"packages,omitempty"`
}

// TestedPackages is a Record of what another cluster has been running. The run installs no other version of these packages.
type TestedPackages struct {
	// By names the other cluster.
	By       string            `json:"by"`
	Versions map[string]string `json:"versions"`
	// Kernels are those that its nodes have booted.
	Kernels []string `json:"kernels"`
	// Sources has the versions by source package, and Repositories names those of Proxmox VE and Ceph that it uses.
	Sources      map[string]string `json:"sources,omitempty"`
	Repositories []string          `json:"repositories,omitempty"`
}

// Kind names the record.
func (PackageSet) Kind() string { return "package_set" }

// Kind names the record.
func (TestedPackages) Kind() string { return "tested_packages" }

// PackageKeeper is a Target that pins the package versions of its run, also across a resume. installer names the
// module that installs the packages. The versions are stored for the next task on the host that uses this module,
// which may be the calling task.
type PackageKeeper interface {
	// PinnedPackages returns the set of a host, and whether it has one.
	PinnedPackages(installer, host string) ([]Version, bool)
	// PinPackages records the sets of some hosts at once. While the plan is being made, they count from its approval on.
	PinPackages(installer string, byHost map[string][]Version)
	// NextModule returns which of the given modules runs next on a host, starting at the calling task; "" if none does.
	NextModule(host string, among ...string) string
	// TestedPackages is nil if the run is not bound to another cluster.
	TestedPackages() *TestedPackages
}
