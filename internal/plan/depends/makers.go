package depends

// maker says what later tasks can have from the tasks of a module.
type maker struct {
	// names are the arguments that name what it makes, and noun is what a problem with such a thing calls it.
	names []string
	noun  string
	// files says that the names are paths or URLs, and nodes that they are those of the cluster's nodes.
	files, nodes bool
	// carries are the modules that rest on it whatever they name; with all, each that works on a whole cluster.
	carries []string
	all     bool
}

var (
	byID   = []string{"id"}
	byName = []string{"name"}
	onCeph = []string{
		"ceph_mon", "ceph_mgr", "ceph_osd", "ceph_mds", "ceph_pool", "ceph_fs", "ceph_crush", "ceph_flag",
		"ceph_config", "ceph_mgr_module",
	}
)

var makers = map[string]maker{
	"network":        {names: []string{"name", "address"}, carries: []string{"ceph_init", "corosync_link"}},
	"cluster_create": {all: true},
	"node_join": {
		nodes: true, noun: "not a node",
		carries: append([]string{"ceph_init", "ceph_install", "corosync_link", "qdevice", "ha_rule"}, onCeph...),
	},

	"ceph_install":    {carries: onCeph},
	"ceph_mon":        {carries: onCeph},
	"ceph_osd":        {carries: []string{"ceph_pool", "ceph_fs"}},
	"ceph_init":       {names: byName, noun: "storage", carries: onCeph},
	"ceph_mgr_module": {carries: []string{"ceph_config"}},
	"ceph_pool":       {names: byName, noun: "storage"},
	"ceph_fs":         {names: byName, noun: "storage"},
	"local_disk":      {names: []string{"pool"}, noun: "storage", carries: []string{"zfs_dataset"}},
	"zfs_dataset":     {names: byName, files: true},
	"storage":         {names: byID, noun: "storage"},
	"image":           {names: []string{"name", "url", "source", "template"}, files: true},

	"mapping_pci": {names: byName, noun: "mapping"},
	"mapping_usb": {names: byName, noun: "mapping"},
	"mapping_dir": {names: byName, noun: "mapping"},

	"vm":          {names: byID},
	"container":   {names: byID},
	"recovery":    {all: true},
	"ha_resource": {names: []string{"resources"}, noun: "HA"},
	"ha_group":    {names: byName, noun: "group"},
	"firewall":    {names: byName},

	"realm":               {names: byID, noun: "realm"},
	"user":                {names: byID, noun: "user"},
	"user_group":          {names: byID, noun: "group"},
	"role":                {names: byID, noun: "role"},
	"pool":                {names: byID, noun: "pool"},
	"api_token":           {names: byID, noun: "token"},
	"notification_target": {names: byName, noun: "target"},

	"apt_repository": {carries: []string{"package"}},
	"repository":     {carries: []string{"package"}},
	"package":        {names: []string{"names"}, carries: []string{"service", "ceph_mgr_module"}},
	"account":        {names: byName},
	"file":           {names: []string{"path"}, files: true},
	"template":       {names: []string{"path"}, files: true},
}

// Named lists the modules that the table names, with the arguments that it reads of them.
func Named() map[string][]string {
	all := map[string][]string{}
	for name, m := range makers {
		for _, module := range append([]string{name}, m.carries...) {
			all[module] = makers[module].names
		}
	}
	return all
}
