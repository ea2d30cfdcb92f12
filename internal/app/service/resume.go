package service

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/google/renameio/v2"
	"github.com/pxrun/pxrun/internal/base/safefile"
	"golang.org/x/sys/unix"
)

// nodeServices are what a run needs of the node that it runs on. Other machines do not have them, which systemd ignores.
const nodeServices = "ssh.service pve-cluster.service corosync.service"

const resumeText = `# Written by pxrun before it restarted this machine. The unit removes itself when it starts.
[Unit]
Description=pxrun continues run %[1]s
Wants=network-online.target
After=network-online.target time-sync.target nss-user-lookup.target remote-fs.target ` + nodeServices + `
# Also refuses restarts, such as needrestart's, which would interrupt the run.
RefuseManualStart=yes

[Service]
Type=exec
%[2]s
KillSignal=SIGINT
TimeoutStopSec=3min
OOMPolicy=continue
UMask=0077
SyslogIdentifier=pxrun
`

// Resume is a command that continues a run, once, at the next boot. Everybody can read its words.
type Resume struct {
	Run     string
	Argv    []string
	Environ []string
	// Folder is the working directory; it may be "".
	Folder string
	// Needs are the files and folders that must survive the boot, besides the program.
	Needs []string
}

// Booter arranges what happens at the next boot of a machine.
type Booter interface {
	// Check says why Install would fail, or the command could not work. It changes nothing.
	Check(r Resume) error
	Install(r Resume) error
	// Remove takes back Install. It is no error if there is nothing to remove.
	Remove(run string) error
}

// Systemd is the Booter of this machine.
type Systemd struct{}

// Check implements Booter.
func (Systemd) Check(r Resume) error {
	switch {
	case !HasSystemd():
		return errors.New("this machine has no systemd, which is required to resume the run")
	case os.Geteuid() != 0:
		return errors.New("only root can install the systemd unit that resumes the run: use sudo")
	}
	if err := unix.Access(UnitDir, unix.W_OK); err != nil {
		return fmt.Errorf("cannot write the systemd unit that resumes the run (folder %s): %w", UnitDir, err)
	}
	return r.Validate()
}

// Validate refuses files that a boot deletes, and words that a unit cannot hold.
func (r Resume) Validate() error {
	for _, path := range append([]string{r.Argv[0]}, r.Needs...) {
		for _, dir := range []string{"/tmp", "/run", "/dev"} {
			if strings.HasPrefix(path+"/", dir+"/") || strings.HasPrefix(resolve(path)+"/", dir+"/") {
				return fmt.Errorf("%s does not survive a reboot: move it out of %s", path, dir)
			}
		}
	}
	if strings.ContainsAny(r.Argv[0], `\"'`) {
		return fmt.Errorf("a systemd unit cannot start %q: install pxrun in /usr/local/bin", r.Argv[0])
	}
	for _, word := range append(append([]string{r.Folder}, r.Argv...), r.Environ...) {
		if !printable(word) {
			return fmt.Errorf("cannot use %q in a systemd unit: it contains a control character", word)
		}
	}
	return nil
}

// Unit is the service for the command. Its failure is the run's, so the unit never counts as failed.
func (r Resume) Unit() Unit {
	file, link := resumePaths(r.Run)
	lines := []string{"ExecStartPre=" + execLine("-", []string{"/bin/rm", "-f", link, file}), "ExecStart=" + execLine("-", r.Argv)}
	if r.Folder != "" && !strings.HasSuffix(r.Folder, `\`) { // that would join two lines
		lines = append(lines, "WorkingDirectory=-"+literal(r.Folder))
	}
	for _, entry := range r.Environ {
		lines = append(lines, "Environment="+quote(entry))
	}
	return Unit{filepath.Base(file), fmt.Sprintf(resumeText, r.Run, strings.Join(lines, "\n"))}
}

// Install implements Booter. systemd reads the unit when it boots, so it is not told.
func (Systemd) Install(r Resume) error {
	file, link := resumePaths(r.Run)
	if err := safefile.WriteFile(file, []byte(r.Unit().Text), 0o644, renameio.IgnoreUmask()); err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(link), 0o755); err != nil { //nolint:gosec // as systemctl makes it
		return err
	}
	if err := renameio.Symlink(file, link); err != nil {
		return err
	}
	return safefile.SyncDir(filepath.Dir(link))
}

// Remove implements Booter.
func (Systemd) Remove(run string) error {
	file, link := resumePaths(run)
	return errors.Join(os.RemoveAll(link), os.RemoveAll(file))
}

func resumePaths(run string) (file, link string) {
	name := "pxrun-resume-" + run + ".service"
	return filepath.Join(UnitDir, name), filepath.Join(UnitDir, "multi-user.target.wants", name)
}
