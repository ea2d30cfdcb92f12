package system

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
	"strconv"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/safefile"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// inspectInput finds a file on the host that a task reads. coming is the reason for a forecast if its content is not known yet.
func inspectInput(ctx context.Context, t module.Target, argument, name string) (file state, coming string, err error) {
	input := fileArgs{Path: name, State: "file"}
	now, err := readState(ctx, t, input.probe())
	if err != nil {
		return state{}, "", err
	}
	end, err := input.followLinks(ctx, t, now)
	if err != nil {
		return state{}, "", err
	}
	file = end.planned
	coming, err = needMount(t, "read "+name, file.path, file.unmounted)
	if refusal, refused := errors.AsType[*module.Refusal](err); refused {
		refusal.Saw = "the file system of " + name + " is not mounted, so a file at that path may be outdated"
	}
	switch {
	case err != nil || coming != "":
		return file, coming, err
	case file.rewritten:
		return file, "an earlier task writes " + name, nil
	case file.kind == "file":
		return file, "", nil
	}
	if coming = cmp.Or(file.doubt, mayBring(t, name), mayAlter(t, file.path, file.shared)); coming != "" {
		return file, coming, nil
	}
	if file.kind == "absent" {
		return file, "", fmt.Errorf("%s: %s does not exist on the host: correct the path, or create the file with an earlier task", argument, name)
	}
	return file, "", fmt.Errorf("%s: %s is not a regular file", argument, name)
}

// remoteContent is the content of remote_source. A small text is fetched, so that the diff and the login guard see it.
func (a fileArgs) remoteContent(ctx context.Context, t module.Target) (content, error) {
	file, coming, err := inspectInput(ctx, t, "remote_source", a.RemoteSource)
	if err != nil || coming != "" {
		return content{given: true, remote: a.RemoteSource, coming: coming}, err
	}
	small := file.size <= validateLimit
	source, err := readOld(ctx, t, file.path, small)
	private := source.private != ""
	switch {
	case err != nil:
		return content{}, err
	case small && source.text != nil:
		return textContent(source.text, private), nil
	case a.Validator != "":
		return content{}, fmt.Errorf("%s is binary or larger than 1 MiB, and cannot be validated: remove the \"validate\" argument", a.RemoteSource)
	}
	return content{given: true, secret: private, size: file.size, sum: file.sum, remote: file.path}, nil
}

var copyScript = safefile.Script("copy a file on the host", `replace "$1" "$2" "$3" "$4" <"$5"`)

// copyOnHost writes a content that stays on the host.
func (w fileWork) copyOnHost(ctx context.Context, t module.Target, a fileArgs, want content) error {
	if err := checkSpaceForCopy(ctx, t, path.Dir(a.Path), want); err != nil {
		return module.Untouched(err)
	}
	mode := a.newMode(w, want)
	if err := want.mark(ctx, t, a.Path, mode); err != nil {
		return err
	}
	owner := ""
	if a.Owner+a.Group != "" {
		owner = a.Owner + ":" + a.Group
	}
	argv := []string{a.Path, strconv.FormatInt(want.size, 10), string(octalMode(mode)), owner, want.remote}
	if err := alter(ctx, t, transport.Command{Script: copyScript, Argv: argv, Timeout: limit(ctx, treeTimeout)}); err != nil {
		return fmt.Errorf("cannot copy %s to %s: %w", want.remote, a.Path, err)
	}
	return nil
}

// checkSpaceForCopy refuses a copy that would nearly fill a file system. Guests stop if their disks there cannot grow.
func checkSpaceForCopy(ctx context.Context, t module.Target, dir string, want content) error {
	r, err := run(ctx, t, uncached(transport.Command{Argv: []string{"df", "-B1", "--output=size,avail", dir}}))
	if err != nil {
		return fmt.Errorf("cannot read the free space in %s: %w", dir, err)
	}
	var size, free int64
	_, numbers, _ := strings.Cut(r.Out(), "\n")
	if _, err := fmt.Sscan(numbers, &size, &free); err != nil {
		return fmt.Errorf("cannot read the free space in %s: %w", dir, err)
	}
	reserve := reserveAfterCopy(want.size, size)
	if want.size+reserve < free {
		return nil
	}
	return &module.Refusal{
		Host: t.Host().Name, Gate: "copy " + want.remote, Look: "df -h " + dir,
		Saw: fmt.Sprintf("the copy needs %d bytes and a reserve of %d bytes, and %s has %d bytes free", want.size, reserve, dir, free),
		Fix: "free up space, or choose another path. A copy of a sparse file takes its full size",
	}
}

// reserveAfterCopy is the space that a copy must leave free: 5% of the file system, and at least 2 GiB. A small file
// system, such as /boot, keeps a quarter instead. A small copy needs no reserve, so that a full host can still be repaired.
func reserveAfterCopy(copySize, fileSystemSize int64) int64 {
	const smallCopy, minReserve = 1 << 20, 2 << 30
	if copySize <= smallCopy {
		return 0
	}
	return max(fileSystemSize/20, min(minReserve, fileSystemSize/4))
}
