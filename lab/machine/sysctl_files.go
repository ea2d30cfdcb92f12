package machine

import (
	"context"
	"maps"
	"slices"
	"strings"
)

// ConfFiles are the files of a kind such as sysctl.d, in the order of their names. One in /etc hides a package's.
func (m *Machine) ConfFiles(kind string) (files []string) {
	byName := map[string]string{}
	for _, dir := range []string{"/usr/lib/", "/usr/local/lib/", "/run/", "/etc/"} {
		list, _ := m.FS.ReadDir(dir + kind) // it need not exist
		for _, entry := range list {
			byName[entry.Name] = dir + kind + "/" + entry.Name
		}
	}
	for _, name := range slices.Sorted(maps.Keys(byName)) {
		if strings.HasSuffix(name, ".conf") {
			files = append(files, byName[name])
		}
	}
	return files
}

func runSystemdSysctl(_ context.Context, p *Proc) int {
	if !slices.Equal(p.Args(), []string{"--cat-config"}) {
		return p.Fail(1, "not simulated: anything but --cat-config")
	}
	for _, file := range p.Machine.ConfFiles("sysctl.d") {
		text, _ := p.view.ReadFile(file) // a broken link shows as empty
		p.Printf("# %s\n%s\n\n", file, strings.TrimSuffix(string(text), "\n"))
	}
	return 0
}

// sysctlSettings reads the files of sysctl -p or --system as "key=value".
func (p *Proc) sysctlSettings(files []string, system bool) (settings []string, ok bool) {
	named := len(files) > 0
	if system {
		files = p.Machine.ConfFiles("sysctl.d")
	}
	if !named {
		files = append(files, "/etc/sysctl.conf")
	}
	for _, path := range files {
		content, err := p.ReadInput(path)
		if err != nil && named {
			p.Errorf("cannot open %q: %s", path, Reason(err))
			return nil, false
		}
		for _, line := range lines(content) {
			if key, value, found := strings.Cut(strings.TrimSpace(line), "="); found && !strings.ContainsAny(key, "#;") {
				settings = append(settings, strings.Trim(key, "- \t")+"="+strings.TrimSpace(value))
			}
		}
	}
	return settings, true
}

// tunables are the kernel settings that are most often changed, with their values on Debian.
var tunables = map[string]string{
	"vm/swappiness": "60", "vm/max_map_count": "1048576", "vm/overcommit_memory": "0", "vm/nr_hugepages": "0",
	"vm/dirty_ratio": "20", "vm/dirty_background_ratio": "10", "vm/min_free_kbytes": "67584", "vm/vfs_cache_pressure": "100",
	"kernel/panic": "0", "kernel/pid_max": "4194304", "fs/aio-max-nr": "65536", "fs/inotify/max_user_instances": "128",
	"net/core/somaxconn": "4096", "net/core/rmem_max": "212992", "net/core/wmem_max": "212992",
	"net/ipv4/tcp_rmem": "4096\t131072\t6291456", "net/ipv4/tcp_wmem": "4096\t16384\t4194304", "net/ipv6/conf/all/forwarding": "0",
	"net/ipv6/conf/all/disable_ipv6": "0", "net/ipv6/conf/default/disable_ipv6": "0",
}
