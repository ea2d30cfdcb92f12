package system

import (
	"path"
	"strings"

	"github.com/pxrun/pxrun/internal/plan/commandtext"
	"github.com/pxrun/pxrun/internal/plan/traits"
)

// The footprints of this package's modules say which earlier changes may affect a task, and which later tasks it may affect.

// anyPath stands for a path that is not known yet.
const anyPath = "/"

func cleanPath(file string) string {
	if file == "" {
		return anyPath
	}
	return path.Clean(file)
}

// onPath is the footprint of a task that manages one path.
func onPath(file string) traits.Footprint {
	paths := []string{cleanPath(file)}
	return traits.Footprint{Reads: traits.System, ReadPaths: paths, Writes: traits.Listed, WritePaths: paths}
}

// withBackup adds the copy that a task keeps beside its path.
func withBackup(f traits.Footprint, backup bool) traits.Footprint {
	if backup {
		f.WritePaths = []string{f.WritePaths[0], f.WritePaths[0] + ".pxrun~"}
	}
	return f
}

// onSystem is the footprint of a task that runs programs of the host, which may change anything there.
func onSystem(reads ...string) traits.Footprint {
	return traits.Footprint{Reads: traits.System, ReadPaths: reads, Writes: traits.System}
}

// onApt is the footprint of a task that manages packages or their sources.
func onApt() traits.Footprint { return onSystem("/etc/apt/") }

// Footprint implements traits.Footprinter.
func (a fileArgs) Footprint() traits.Footprint {
	f := withBackup(onPath(a.Path), a.Backup)
	f.Link = a.State == "link"
	f.Parents = a.Parents
	if a.State == "absent" && a.Path != "" {
		f.Deletion = "remove " + a.Path
	}
	if a.Recursive && a.State != "directory" && a.Path != "" {
		f.Deletion = removalOfTree(a.Path)
	}
	copies := a.copiesTree()
	if copies || a.Recursive {
		f.ReadPaths = []string{cleanPath(a.Path), cleanPath(a.Path) + "/"}
	}
	if a.RemoteSource != "" {
		f.ReadPaths = []string{cleanPath(a.Path), a.RemoteSource}
	}
	if copies || (a.Recursive && a.State == "directory") { // as with a link, an update may change any path below, and may bring directories
		f.Link = true
		f.Parents = true
	}
	return f
}

// Footprint implements traits.Footprinter.
func (a templateArgs) Footprint() traits.Footprint { return withBackup(onPath(a.Path), a.Backup) }

// Footprint implements traits.Footprinter.
func (a lineArgs) Footprint() traits.Footprint { return onPath(a.Path) }

// Footprint implements traits.Footprinter.
func (a commandArgs) Footprint() traits.Footprint {
	if a.ReadOnly {
		return traits.Footprint{Reads: traits.Anything, Volatile: a.isVolatile()}
	}
	return a.guards.footprint(a.conditions)
}

func (a commandArgs) isVolatile() bool {
	if a.Volatile != nil {
		return *a.Volatile
	}
	return commandtext.IsVolatile(a.Run + " " + strings.Join(a.Argv, " "))
}

// Footprint implements traits.Footprinter.
func (a scriptArgs) Footprint() traits.Footprint { return a.guards.footprint(a.conditions) }

// footprint is that of a command with these guards. Without any, it runs whatever the state is.
func (g guards) footprint(cs conditions) traits.Footprint {
	f := traits.Footprint{Writes: traits.Anything, IsCommand: true, GuardShowsResult: g.proving(), ChangedWhen: cs.ChangedWhen, FailedWhen: cs.FailedWhen}
	for _, pattern := range []string{g.Creates, g.Removes} {
		if pattern != "" {
			f.Reads = traits.System
			f.ReadPaths = append(f.ReadPaths, fixedPart(pattern))
		}
	}
	if g.Unless != "" || g.OnlyIf != "" {
		f.Reads = traits.Anything
	}
	return f
}

// fixedPart is a path, or the directory in which a pattern matches, with a slash at its end.
func fixedPart(pattern string) string {
	i := strings.IndexAny(pattern, "*?[")
	if i < 0 {
		return path.Clean(pattern)
	}
	return strings.TrimSuffix(path.Dir(pattern[:i]), "/") + "/"
}

// Footprint implements traits.Footprinter. A wait changes nothing, but when it ends, the host is not as the plan saw it.
func (a waitForArgs) Footprint() traits.Footprint {
	f := traits.Footprint{Reads: traits.Anything, Writes: traits.Listed}
	if a.Path != "" {
		f.WritePaths = []string{path.Clean(a.Path)}
	}
	return f
}

// Footprint implements traits.Footprinter.
func (pauseArgs) Footprint() traits.Footprint { return traits.Footprint{Writes: traits.Listed} }

// Footprint implements traits.Footprinter.
func (assertArgs) Footprint() traits.Footprint { return traits.Footprint{} }

// Footprint implements traits.Footprinter.
func (a serviceArgs) Footprint() traits.Footprint {
	alwaysActs := a.State == "restarted" || a.State == "reloaded"
	if alwaysActs && a.Enabled == nil && a.Masked == nil {
		return traits.Footprint{ReadPaths: unitPaths, Writes: traits.System}
	}
	return onSystem(unitPaths...)
}

var unitPaths = []string{"/etc/systemd/", "/run/systemd/", "/lib/systemd/", "/usr/lib/systemd/", "/etc/init.d/"}

// Footprint implements traits.Footprinter.
func (a packageArgs) Footprint() traits.Footprint {
	f := onApt()
	if a.Deb != "" {
		f.ReadPaths = append(f.ReadPaths, a.Deb)
	}
	if a.State == "absent" && len(a.Names) > 0 {
		f.Deletion = "remove the packages " + strings.Join(a.Names, ", ")
	}
	return f
}

// Footprint implements traits.Footprinter.
func (aptRepositoryArgs) Footprint() traits.Footprint { return onApt() }

// Footprint implements traits.Footprinter.
func (repositoryArgs) Footprint() traits.Footprint { return onApt() }

// Footprint implements traits.Footprinter.
func (a accountArgs) Footprint() traits.Footprint {
	f := onSystem("/etc/passwd", "/etc/group", "/etc/shadow", "/etc/sudoers.d/", a.usualHome()+"/")
	if a.Ensure == "absent" && a.Name != "" {
		f.Deletion = "remove the account " + a.Name
	}
	if f.Deletion != "" && a.RemoveHome {
		f.Deletion += " with its home directory"
	}
	return f
}

// Footprint implements traits.Footprinter.
func (a mountArgs) Footprint() traits.Footprint {
	f := onSystem(fstab, cleanPath(a.Path))
	if a.Ensure == "absent" && a.Path != "" {
		f.Deletion = "remove the mount " + a.Path
	}
	return f
}

// Footprint implements traits.Footprinter.
func (sysctlArgs) Footprint() traits.Footprint {
	return traits.Footprint{
		Reads: traits.System, ReadPaths: []string{"/etc/sysctl.conf", "/etc/sysctl.d/"},
		Writes: traits.Listed, WritePaths: []string{"/etc/sysctl.d", "/proc/sys"},
	}
}

// Footprint implements traits.Footprinter.
func (syslogArgs) Footprint() traits.Footprint { return onSystem("/etc/rsyslog.d/") }
