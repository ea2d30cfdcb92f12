package main

import (
	"cmp"
	"compress/gzip"
	"context"
	"crypto/md5" //nolint:gosec // the format of dpkg --verify
	"embed"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"strings"
	"time"

	"github.com/pxrun/pxrun/internal/app/service"
)

//go:embed debian
var debian embed.FS

var debianArch = map[string]string{"386": "i386", "arm": "armhf", "ppc64le": "ppc64el", "mips64le": "mips64el", "mipsle": "mipsel"}

// debianVersion sorts for dpkg as the version does for Go: a pre-release before its release.
func debianVersion(v string) string {
	if i := strings.IndexAny(v, "-+"); i >= 0 && v[i] == '-' {
		v = v[:i] + "~" + v[i+1:]
	}
	return strings.ReplaceAll(v, "-", ".")
}

func debTree(r release, files tree, maintainer string) (tree, error) {
	t := tree{}
	for name, data := range files {
		if name == zshCompletion {
			name = "share/zsh/vendor-completions/_pxrun"
		}
		t["usr/"+name] = data
	}
	for _, u := range append(service.PackagedUnits(), service.PackagedServer(), service.PackagedRuns()) {
		t[path.Join(service.PackageUnitDir[1:], u.Name)] = []byte(u.Text)
	}
	// The first boot of an image enables every unit that no preset disables.
	t["usr/lib/systemd/system-preset/90-pxrun.preset"] = []byte("disable " + service.Packaged().Timer().Name + "\ndisable " + service.PackagedServer().Name + "\n")
	t["usr/"+docDir+"changelog.gz"] = compress(fmt.Appendf(nil, "pxrun (%s) unstable; urgency=medium\n\n  * See CHANGELOG.md.\n\n -- %s  %s\n",
		debianVersion(r.version), maintainer, r.time.Format(time.RFC1123Z)), gzip.BestCompression)

	t["usr/"+docDir+"copyright"] = withCommonLicenses(t["usr/"+docDir+"copyright"])
	overrides, err := debian.ReadFile("debian/lintian-overrides")
	if err != nil {
		return nil, err
	}
	t["usr/share/lintian/overrides/pxrun"] = overrides

	var sums []byte
	kib := 0
	for _, name := range t.names() {
		sums = fmt.Appendf(sums, "%x  %s\n", md5.Sum(t[name]), name) //nolint:gosec // the format of dpkg --verify
		kib += (len(t[name]) + 1023) / 1024
	}
	t["DEBIAN/md5sums"] = sums
	common, err := debian.ReadFile("debian/services.sh")
	if err != nil {
		return nil, err
	}
	fill := strings.NewReplacer("@VERSION@", debianVersion(r.version), "@ARCH@", cmp.Or(debianArch[r.arch], r.arch), "@MAINTAINER@", maintainer,
		"@SIZE@", fmt.Sprint(kib), "@SERVICES@\n", string(common))
	for _, name := range []string{"control", "postinst", "prerm", "postrm"} {
		text, err := debian.ReadFile("debian/" + name)
		if err != nil {
			return nil, err
		}
		t["DEBIAN/"+name] = []byte(fill.Replace(string(text)))
	}
	return t, nil
}

func writeDeb(ctx context.Context, out string, r release, files tree) (err error) {
	t, err := debTree(r, files, cmp.Or(os.Getenv("MAINTAINER"), "pxrun maintainers <maintainers@pxrun.invalid>"))
	if err != nil {
		return err
	}
	dir, err := os.MkdirTemp("", "pxrun-deb-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	root := filepath.Join(dir, "root")
	if err := t.write(root); err != nil {
		return err
	}
	// Every dpkg reads gzip; Ubuntu's default, zstd, is unknown to Debian 11.
	cmd := exec.CommandContext(ctx, "dpkg-deb", "--root-owner-group", "-Zgzip", "-z6", "--build", root, out)
	cmd.Env = append(os.Environ(), fmt.Sprint("SOURCE_DATE_EPOCH=", r.time.Unix()))
	_, err = output(cmd)
	return err
}
