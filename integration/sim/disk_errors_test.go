package sim

import (
	"io/fs"
	"math/rand/v2"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/klamm/klamm/integration/internal/seeded"
	"github.com/klamm/klamm/storage"
	"github.com/klamm/klamm/storage/vfs"
)

// errorInjector fails file operations of any kind. It draws among the call sites of the product and not among the
// operations, of which nearly all are appends and reads. A call site that it has drawn fails once. The broker then
// repeats the work, maybe after a restart, and gets as far as the next such call site. So one truncation or one
// recovery meets errors at many of its steps.
type errorInjector struct {
	w   *world
	rng *rand.Rand
	// isActive is false at first, while the injector learns which call sites every run reaches.
	isActive bool
	// isTarget has the call sites that this run has reached, and says whether each is yet to fail.
	isTarget map[uintptr]bool
	// commonPercent and rarePercent are the shares of the call sites that become targets. A call site is rare if
	// the run first reaches it while the injector is active.
	commonPercent, rarePercent int
}

func newErrorInjector(w *world) *errorInjector {
	return &errorInjector{
		w: w, rng: rand.New(rand.NewPCG(w.rng.Uint64(), 0)), isTarget: map[uintptr]bool{},
		commonPercent: 3 + w.rng.IntN(12), rarePercent: 20 + w.rng.IntN(70),
	}
}

// injectedErrors is what the injector has done to one life of a broker.
type injectedErrors struct {
	// hasAny is set after the first error, and hasIOError after the first that is no shortage.
	hasAny, hasIOError bool
	// following is how many of the next operations fail too, so that the handling of an error meets errors.
	following int
	// failedRead is the file of the latest read, if that read has failed.
	failedRead string
}

// errnosOf has the errors that the operating system returns for each kind of operation, besides EIO.
var errnosOf = map[string][]syscall.Errno{
	"create":  {syscall.ENOSPC, syscall.ENOSPC, syscall.EMFILE},
	"write":   {syscall.ENOSPC, syscall.ENOSPC}, // vfs.Mem writes half of the bytes.
	"mkdir":   {syscall.ENOSPC},
	"rename":  {syscall.ENOSPC},
	"open":    {syscall.EMFILE},
	"readdir": {syscall.EMFILE},
}

// maybeFail returns the error of an operation, or nil. It spares the driver, whose checks read the same files, and
// a controller's metadata log, to which the driver appends.
func (e *errorInjector) maybeFail(l *life, op vfs.Op) error {
	isProductAtWork := e.w.interruptions.areActive() && seeded.IsInterruptible() && l.n.running() == l
	isMetadata := strings.HasPrefix(op.Path, metadataDir)
	if !isProductAtWork || (isMetadata && l.n.controller) {
		return nil
	}
	var stack [32]uintptr
	sites := slices.DeleteFunc(stack[:runtime.Callers(2, stack[:])], func(pc uintptr) bool { return !handlesFiles(pc) })
	hasTarget := e.visit(sites)
	errno := syscall.EIO
	switch {
	case !e.isActive:
		return nil
	case l.injected.following > 0:
		l.injected.following--
	case !hasTarget || l.hasDiskFailed():
		return nil
	default:
		if !isMetadata { // For space, the metadata log would turn to a file of the operating system.
			errno = e.drawErrno(op.Kind)
		}
		if errno == syscall.EIO && e.rng.IntN(8) == 0 {
			l.injected.following = 1 + e.rng.IntN(4)
		}
		if errno == syscall.EIO || e.rng.IntN(2) == 0 { // Otherwise the same call sites get another error later.
			for _, site := range sites {
				e.isTarget[site] = false
			}
		}
	}
	l.injected.hasAny, l.n.lastRefusingLife = true, int64(l.number)
	l.injected.hasIOError = l.injected.hasIOError || errno == syscall.EIO
	if errno == syscall.EMFILE {
		e.awaitRetry()
	}
	if errno == syscall.ENOSPC && strings.Contains(filepath.Base(op.Path), "log-start") {
		l.n.noRoomForStartsAt = time.Now()
	}
	e.w.check.diskErrors++
	e.w.tracef("node %d fails to %s %s: %v, in %s", l.n.id, op.Kind, op.Path, errno, describeCallers(sites))
	return errno
}

// visit decides about the call sites that are new, and reports whether any of the sites is a target.
func (e *errorInjector) visit(sites []uintptr) (hasTarget bool) {
	for _, site := range sites {
		isTarget, isKnown := e.isTarget[site]
		if !isKnown {
			percent := e.commonPercent
			if e.isActive {
				percent = e.rarePercent
			}
			isTarget = e.rng.IntN(100) < percent
			e.isTarget[site] = isTarget
		}
		hasTarget = hasTarget || isTarget
	}
	return hasTarget
}

func (e *errorInjector) drawErrno(kind string) syscall.Errno {
	errnos := append([]syscall.Errno{syscall.EIO, syscall.EIO}, errnosOf[kind]...)
	return errnos[e.rng.IntN(len(errnos))]
}

// awaitRetry counts the goroutine as interrupted while it waits for a descriptor in the middle of its work.
func (e *errorInjector) awaitRetry() {
	const longestBackoff = 200 * time.Millisecond
	e.w.interruptions.asleep++
	time.AfterFunc(longestBackoff, func() { e.w.interruptions.asleep-- })
}

// fileHandlers caches the results of handlesFiles.
var fileHandlers = map[uintptr]bool{}

// handlesFiles reports whether a return address is in a package that decides what a failed operation means.
func handlesFiles(pc uintptr) bool {
	is, isKnown := fileHandlers[pc]
	if !isKnown {
		name := functionAt(pc)
		hasPrefix := func(prefix string) bool { return strings.HasPrefix(name, prefix) }
		is = slices.ContainsFunc([]string{"storage", "internal/logfile/", "broker/", "metadata/"}, hasPrefix) &&
			!slices.ContainsFunc([]string{"storage/vfs", "internal/logfile/filecache"}, hasPrefix)
		fileHandlers[pc] = is
	}
	return is
}

func functionAt(pc uintptr) string {
	frame, _ := runtime.CallersFrames([]uintptr{pc}).Next()
	return strings.TrimPrefix(frame.Function, "github.com/klamm/klamm/")
}

// describeCallers names the functions of call sites for the history, the innermost first.
func describeCallers(sites []uintptr) string {
	var names []string
	for _, site := range sites {
		name := functionAt(site)
		names = append(names, name[strings.LastIndexByte(name, '/')+1:])
	}
	return strings.Join(names, " < ")
}

// maybeFail is the injector's decision about an operation that changes nothing. vfs.Mem asks about the others.
func (l *life) maybeFail(kind, path string) error {
	if l.n.injector == nil {
		return nil
	}
	err := l.n.injector.maybeFail(l, vfs.Op{Kind: kind, Path: path})
	if kind == "read" {
		l.noteRead(path, err)
	}
	if err != nil {
		return &fs.PathError{Op: kind, Path: path, Err: err}
	}
	return nil
}

// noteRead records a bad sector if two consecutive reads of a file fail, because the broker tries no more often.
func (l *life) noteRead(path string, err error) {
	if err == nil {
		l.injected.failedRead = ""
		return
	}
	if l.injected.failedRead == path {
		l.n.badSectorDirs = append(l.n.badSectorDirs, filepath.Dir(path))
	}
	l.injected.failedRead = path
}

// isCutAtBadSector reports whether recovery may have truncated a log at a sector that it could not read. The log must
// then count as incomplete.
func (n *node) isCutAtBadSector(log *storage.Log) bool {
	return slices.Contains(n.badSectorDirs, log.Path()) && log.Incomplete()
}

// hasFaultIn reports whether a log directory is the target of failDisk, or is offline after an injected error.
func (l *life) hasFaultIn(path string) bool {
	if l.injected.hasAny {
		return slices.ContainsFunc(l.host.Dirs, func(dir *storage.Dir) bool { return dir.Path() == path && dir.Err() != nil })
	}
	return path == l.faultyDir && l.n.lastFailedLife.Load() == int64(l.number)
}
