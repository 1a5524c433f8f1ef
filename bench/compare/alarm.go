// A precise sleep. time.Sleep wakes an idle Go program up to a millisecond late, which would count as latency of a store.
package main

import (
	"os"
	"syscall"
	"time"
	"unsafe"
)

const clockMonotonic = 1

// An alarm is a timerfd, so a goroutine waits for it without blocking a thread.
type alarm struct {
	*os.File
	fd uintptr // File.Fd would make the file blocking
}

func newAlarm() alarm {
	fd, _, errno := syscall.RawSyscall(syscall.SYS_TIMERFD_CREATE, clockMonotonic, syscall.O_NONBLOCK, 0)
	if errno != 0 {
		check(errno)
	}
	return alarm{os.NewFile(fd, "alarm"), fd}
}

func (a alarm) sleepUntil(due time.Time) {
	left := time.Until(due)
	if left <= 0 {
		return
	}
	setting := struct{ interval, value syscall.Timespec }{value: syscall.NsecToTimespec(int64(left))}
	if _, _, errno := syscall.RawSyscall6(syscall.SYS_TIMERFD_SETTIME, a.fd, 0, uintptr(unsafe.Pointer(&setting)), 0, 0, 0); errno != 0 {
		check(errno)
	}
	var expirations [8]byte
	must(a.Read(expirations[:]))
}
