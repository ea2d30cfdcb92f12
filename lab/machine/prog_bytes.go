package machine

import (
	"context"
	"io"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/pxrun/pxrun/lab/vfs"
)

func runTruncate(_ context.Context, p *Proc) int {
	opts, paths, ok := p.getopt("cs:r:", "size=s", "no-create=c")
	if !ok {
		return 1
	}
	size, valid := parseSize(opts.last("s"))
	if !valid {
		return p.Fail(1, "Invalid number: ‘%s’", opts.last("s"))
	}
	for _, path := range paths {
		f, err := p.view.Open(path, os.O_WRONLY|os.O_CREATE, 0o666)
		if err == nil {
			err = f.(vfs.Truncater).Truncate(size)
			f.Close()
		}
		if err != nil {
			return p.Fail(1, "cannot open '%s' for writing: %s", path, Reason(err))
		}
	}
	return 0
}

// parseSize reads a number of bytes with a unit.
func parseSize(text string) (int64, bool) {
	units := map[string]int64{"": 1, "K": 1 << 10, "k": 1 << 10, "M": 1 << 20, "G": 1 << 30, "T": 1 << 40, "KB": 1000, "kB": 1000, "MB": 1e6, "GB": 1e9, "KiB": 1 << 10, "MiB": 1 << 20, "GiB": 1 << 30, "B": 1, "c": 1}
	count, suffix := cutDigits(text)
	n, err := strconv.ParseInt(count, 10, 64)
	unit, known := units[suffix]
	if err != nil || !known || n > 1<<40 || n*unit > 1<<34 {
		return 0, false
	}
	return n * unit, true
}

// ddOptions are the operands of dd other than its files.
type ddOptions struct {
	block, skip int64
	count       int64 // negative for all of the input
	inputFlags  []string
	quiet       bool
}

// set stores an operand, and reports whether its value is valid.
func (o *ddOptions) set(key, value string) bool {
	number, isNumber := parseSize(value)
	switch key {
	case "bs":
		o.block = min(number, 16<<20)
		return number > 0
	case "count":
		o.count = number
		return isNumber
	case "skip":
		o.skip = number
		return isNumber
	case "iflag":
		o.inputFlags = strings.Split(value, ",")
	case "status":
		o.quiet = value == "none"
	}
	return true
}

// inBytes converts a number of blocks, unless the given input flag says that it counts bytes already.
func (o *ddOptions) inBytes(number int64, flag string) int64 {
	if slices.Contains(o.inputFlags, flag) {
		return number
	}
	return number * o.block
}

// runDd copies blocks: if=, of=, bs=, count=, skip=, iflag=skip_bytes,count_bytes and status=none.
func runDd(ctx context.Context, p *Proc) int {
	in, out := p.Stdin, p.Stdout
	options := ddOptions{block: 512, count: -1}
	for _, arg := range p.Args() {
		key, value, _ := strings.Cut(arg, "=")
		switch key {
		case "if":
			f, err := p.Open(value, os.O_RDONLY, 0)
			if err != nil {
				return p.Fail(1, "failed to open '%s': %s", value, Reason(err))
			}
			defer f.Close()
			in = f
		case "of":
			f, err := p.Open(value, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o666)
			if err != nil {
				return p.Fail(1, "failed to open '%s': %s", value, Reason(err))
			}
			defer f.Close()
			out = f
		default:
			if !options.set(key, value) {
				return p.Fail(1, "invalid number: ‘%s’", value)
			}
		}
	}
	_, _ = io.CopyN(io.Discard, in, options.inBytes(options.skip, "skip_bytes")) // a shorter input leaves nothing to copy
	if options.count >= 0 {
		in = io.LimitReader(in, options.inBytes(options.count, "count_bytes"))
	}
	buf := make([]byte, options.block)
	total := int64(0)
	for !ended(ctx) {
		n, err := io.ReadFull(in, buf)
		total += int64(n)
		if _, werr := out.Write(buf[:n]); werr != nil && n > 0 {
			if p.outputFailed() {
				return 1
			}
			return p.Fail(1, "error writing: %s", Reason(werr))
		}
		if err != nil {
			break
		}
	}
	if options.quiet {
		return 0
	}
	return p.quit(0, "%d bytes copied, 0.001 s", total)
}
