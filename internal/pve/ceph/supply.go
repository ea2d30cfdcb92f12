package ceph

import (
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/pxrun/pxrun/internal/pve/packages"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// Supply is where a node without Ceph would get the packages from.
type Supply struct {
	// Subscription is the status of the subscription; "" if it is unknown, or if apt has a login without a subscription.
	Subscription string
	// Sources are apt's enabled sources.
	Sources []pve.Source
	// Candidate is the version of the daemons in the package lists, which may be old.
	Candidate string
}

// unlessInstalled is a read that costs nothing on a node with Ceph.
func unlessInstalled(name, script string) frame.Read {
	const guard = `if [ -e /usr/bin/ceph-mon ] && [ ! -e ` + InstallFlag + ` ]; then exit 0; fi; `
	return frame.Read{Name: name, Seconds: 2 * readSeconds, Command: "sh -c '" + guard + script + "'"}
}

// ProbeSupply is the command whose answers ParseSupply reads.
func ProbeSupply() transport.Command {
	return frame.Command(90*time.Second,
		unlessInstalled("subscription", `if [ -e /etc/subscription ]; then pvesubscription get | grep ^status:
elif ! grep -qs enterprise.proxmox.com /etc/apt/auth.conf /etc/apt/auth.conf.d/*.conf; then echo status: notfound; fi`),
		unlessInstalled("sources", `d=/etc/apt/sources.list; grep -sH "" "$d" "$d".d/*.list "$d".d/*.sources; true`),
		unlessInstalled("candidate", "LC_ALL=C apt-cache policy ceph-mon"),
	)
}

// ParseSupply reads the answers to ProbeSupply.
func ParseSupply(answers frame.Answers) Supply {
	_, status, _ := strings.Cut(string(answers.Text("subscription")), "status:")
	sources := pve.ParseSourceFiles(answers.Text("sources")).Sources()
	return Supply{
		Subscription: strings.ToLower(strings.TrimSpace(status)),
		Sources:      slices.DeleteFunc(sources, func(s pve.Source) bool { return !s.Enabled }),
		Candidate:    packages.ParsePolicy(string(answers.Text("candidate")))["ceph-mon"].Candidate,
	}
}

// Unpaid reports whether the enterprise repository is known to reject the node.
func (s Supply) Unpaid() bool { return s.Subscription != "" && s.Subscription != "active" }

// Newest is the newest release that a usable source names, with its file. Sources in the ignored file do not count.
func (s Supply) Newest(ignored string) (release, file string) {
	for _, source := range s.Sources {
		name, named := strings.CutPrefix(source.Product(), "ceph-")
		rejected := source.NeedsSubscription() && s.Unpaid()
		if named && !rejected && source.File != ignored && name > release {
			release, file = name, source.File
		}
	}
	return release, file
}

// Lacks reports whether it is certain that no source has a release. The address of a mirror may hide what it serves.
func (s Supply) Lacks(release string) bool {
	newest, _ := s.Newest("")
	unknown := func(source pve.Source) bool { return source.Product() == "" || source.Product() == "ceph" }
	return newest != release && ReleaseOf(s.Candidate) != release && !slices.ContainsFunc(s.Sources, unknown)
}
