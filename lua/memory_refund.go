package lua

import (
	"runtime"
	"slices"
	"unsafe"
	"weak"
)

// The meter enforces a script's memory limit by adding up allocations. A loop such as `s = s .. line` would soon reach
// the limit, although only its last string is alive. So the meter watches large strings with weak pointers, and
// subtracts those that have been freed.

const (
	// minRefunded is the length from which a string is worth a weak pointer.
	minRefunded = 1024
	// collectionSteps is what a garbage collection costs, so that a script close to its limit cannot cause them without end.
	collectionSteps = 500_000
)

// refundable is a string that the meter has counted against the script's memory limit. Its size is subtracted again
// (refunded) after the string has been garbage collected.
type refundable struct {
	data weak.Pointer[byte]
	size int64
}

// track notes a newly allocated string, so that its bytes are refunded once nothing refers to it.
func (m *meter) track(text string) string {
	if len(text) >= minRefunded {
		data := weak.Make(unsafe.StringData(text)) //nolint:gosec // the pointer is never dereferenced
		m.strings = append(m.strings, refundable{data, int64(len(text))})
	}
	return text
}

// refundGarbage subtracts the tracked strings that Go's collector has freed.
func (m *meter) refundGarbage() {
	if len(m.strings) == 0 || m.over != nil { // over is the error that has ended the script
		return
	}
	runtime.GC()
	m.steps += collectionSteps
	m.strings = slices.DeleteFunc(m.strings, func(r refundable) bool {
		freed := r.data.Value() == nil
		if freed {
			m.memory -= r.size
		}
		return freed
	})
}
