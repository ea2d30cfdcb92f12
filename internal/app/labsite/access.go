package labsite

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"net"
	"os"
	"path/filepath"
	"runtime/debug"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/app/controller"
	"github.com/pxrun/pxrun/inventory"
	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/runbooks"
	"golang.org/x/crypto/ssh"
)

// Dialer connects to a machine of a lab by its name.
type Dialer func(ctx context.Context, network, addr string) (net.Conn, error)

// Access is a lab as the SSH client needs it.
type Access struct {
	IdentityFile, KnownHostsFile string
	Site                         *inventory.Site // as it is reached in the lab
	StandIns                     []string        // see lab.Lab.StandIns
	Assumed                      []string        // see lab.Spec.Assumed
	lab                          lab.Access
	mark                         int // of what was not tried
	expected                     lab.Expected
	follower                     *follower
	dial                         Dialer
	names                        map[string]string // address in the inventory → name in the lab
}

// DialContext connects to the machine of the lab that stands for an address of the inventory.
func (l *Access) DialContext(ctx context.Context, network, addr string) (net.Conn, error) {
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		return nil, err
	}
	if name, ok := l.names[host]; ok {
		host = name
	}
	conn, err := l.dial(ctx, network, net.JoinHostPort(host, port))
	if failed, ok := errors.AsType[*net.OpError](err); ok && failed.Op == "dial" {
		return nil, &net.OpError{Op: failed.Op, Net: failed.Net, Addr: wantedAddr(addr), Err: failed.Err} // the address that the site knows
	}
	return conn, err
}

// ID differs for each start of a lab, because each lab generates its own login key. It is "" if the lab is gone.
func (l *Access) ID() string { return idOf(l.IdentityFile) }

// OfOtherBuild reports whether another version of pxrun has started the lab.
func (l *Access) OfOtherBuild() bool {
	info, ok := debug.ReadBuildInfo()
	return ok && l.lab.Build != info.Main.Version
}

// IDs are those of the labs in a state folder.
func IDs(state string) (ids []string) {
	labs := filepath.Join(state, "lab")
	folders, _ := os.ReadDir(labs) // it is missing until the first lab starts
	for _, folder := range folders {
		// A list of runs asks for each run, so this does not read the lab's large description.
		if id := idOf(filepath.Join(labs, folder.Name(), lab.IdentityName)); id != "" {
			ids = append(ids, id)
		}
	}
	return ids
}

func idOf(identityFile string) string {
	key, err := os.ReadFile(identityFile)
	if err != nil {
		return ""
	}
	sum := sha256.Sum256(key)
	return hex.EncodeToString(sum[:8])
}

// wantedAddr is an address that is only shown.
type wantedAddr string

func (a wantedAddr) Network() string { return "tcp" }
func (a wantedAddr) String() string  { return string(a) }

// NewAccess prepares an inventory for a lab: the real machines' host keys and the identities that the lab does not
// know are left out, everything else stays as it is.
func NewAccess(site *inventory.Site, keys lab.Access, dial Dialer) *Access {
	l := &Access{IdentityFile: keys.IdentityFile, KnownHostsFile: keys.KnownHosts, dial: dial, names: map[string]string{}}
	l.StandIns, l.Assumed, l.lab = keys.StandIns, keys.Spec.Assumed, keys
	inLab := *site
	inLab.Hosts = slices.Clone(site.Hosts)
	for i := range inLab.Hosts {
		h := &inLab.Hosts[i]
		if _, taken := l.names[h.Address]; !taken && !moves(*h) {
			l.names[h.Address] = h.Name
		}
		h.SSH.IdentityFiles, _ = identities(h.SSH)
		h.SSH.Certificate, h.SSH.KnownHosts, h.SSH.HostKey = "", nil, ""
		h.SSH.Port, h.SSH.NoConfig, h.SSH.HostKeys = 0, true, inventory.HostKeysStrict
		if h.Guest == nil && !moves(*h) {
			h.Address = labAddress(site, i)
			chosenByLab := madeUp(h.Address) || slices.Contains(l.Assumed, forwarding(*h))
			if m := machineOf(&keys.Spec, h.Name); m != nil && chosenByLab {
				h.Address = m.Address
			}
			l.names[h.Address] = h.Name
		}
	}
	l.Site = &inLab
	return l
}

// identities are the files of a login that the lab lets in as well, and their public keys: those without a passphrase.
// With them a site that moves or restricts the keys of its login is judged by the key that it will really use.
func identities(login inventory.SSH) (files, public []string) {
	for _, file := range login.IdentityFiles {
		text, _ := os.ReadFile(file) // without it, the lab's own key logs in
		if key, err := ssh.ParsePrivateKey(text); err == nil && login.Certificate == "" {
			files, public = append(files, file), append(public, strings.TrimSpace(string(ssh.MarshalAuthorizedKey(key.PublicKey()))))
		}
	}
	return files, public
}

// Dir is where the lab of a site is kept in a state folder: one for each folder that sites lie in.
func Dir(state string, doc *runbooks.Document) (string, error) {
	if len(doc.Names) == 0 {
		return "", controller.Invalid("the site has no files")
	}
	return DirOf(state, filepath.Dir(doc.Names[0]))
}

// DirOf is Dir for the folder of a site.
func DirOf(state, folder string) (string, error) {
	folder, err := filepath.Abs(folder)
	if err != nil {
		return "", err
	}
	if real, err := filepath.EvalSymlinks(folder); err == nil {
		folder = real
	}
	sum := sha256.Sum256([]byte(folder))
	return filepath.Join(state, "lab", filepath.Base(folder)+"-"+hex.EncodeToString(sum[:4])), nil
}

// Temporary starts a lab in this process. stop takes it down and removes its files.
func Temporary(ctx context.Context, doc *runbooks.Document, o Options) (_ *Access, stop func(), err error) {
	made, err := AsAssumed(ctx, doc, o)
	if err != nil {
		return nil, nil, err
	}
	dir, err := os.MkdirTemp("", "pxrun-lab-")
	if err != nil {
		made.Close()
		return nil, nil, err
	}
	stop = func() {
		made.Close()
		_ = os.RemoveAll(dir)
	}
	keys, err := made.Access(dir)
	if err != nil {
		stop()
		return nil, nil, err
	}
	return NewAccess(doc.Site, keys, made.Dial), stop, nil
}
