package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

const (
	diskBytes           = 768 << 20
	productionDiskBytes = 3 << 30
	imagesDir           = "images" // in the report directory
	mountsDir           = workDir + "/mnt"

	// From linux/fs.h and linux/ext4.h.
	ioctlFreeze        = 0xc0045877
	ioctlThaw          = 0xc0045878
	ioctlShutdown      = 0x8004587d
	shutdownNoLogFlush = 2
)

// freezeMutex prevents a freeze after the final thaw.
var freezeMutex sync.Mutex

// A disk is an ext4 file system on a loop device.
type disk struct {
	mutex sync.Mutex // keeps fill and free away from the mount point during a power cut
	image string
	dir   string
}

func newDisk(cfg *config, name string) (*disk, error) {
	d := &disk{image: filepath.Join(workDir, name+".img"), dir: filepath.Join(mountsDir, name)}
	size := diskBytes
	if cfg.isProduction { // an image in memory could count toward the member's limit
		d.image, size = filepath.Join(cfg.out, imagesDir, name+".img"), productionDiskBytes
	}
	if err := errors.Join(os.MkdirAll(d.dir, 0o700), os.MkdirAll(filepath.Dir(d.image), 0o700)); err != nil {
		return nil, err
	}
	err := commands(fmt.Sprintf("mkfs.ext4 -q -m 0 -b 4096 -E lazy_journal_init=1 %s %dk", d.image, size>>10))
	if err != nil {
		return nil, err
	}
	return d, d.mount()
}

// mount attaches a loop device that the kernel releases with the mount. It retries, because other processes compete
// for free loop devices.
func (d *disk) mount() error {
	return retry(10*time.Second, func() error {
		return commands("mount -o loop,discard,noinit_itable " + d.image + " " + d.dir)
	})
}

func ioctlOnDirectory(dir string, request uint, argument int) error {
	f, err := os.Open(dir)
	if err != nil {
		return err
	}
	defer f.Close()
	return os.NewSyscallError("ioctl on "+dir, unix.IoctlSetPointerInt(int(f.Fd()), request, argument))
}

// freeze blocks every write until thaw.
func (d *disk) freeze() error {
	freezeMutex.Lock()
	defer freezeMutex.Unlock()
	return ioctlOnDirectory(d.dir, ioctlFreeze, 0)
}

func (d *disk) thaw() error { return ioctlOnDirectory(d.dir, ioctlThaw, 0) }

func thawAllDisks() {
	dirs, _ := filepath.Glob(mountsDir + "/*")
	for _, dir := range dirs {
		ioctlOnDirectory(dir, ioctlThaw, 0) // fails if the disk is not frozen
	}
}

// cutPower discards everything that has not reached the loop device, and mounts the file system again.
func (d *disk) cutPower() error {
	d.mutex.Lock()
	defer d.mutex.Unlock()
	if err := ioctlOnDirectory(d.dir, ioctlShutdown, shutdownNoLogFlush); err != nil {
		return err
	}
	if err := retry(hangTimeout, func() error { return unix.Unmount(d.dir, 0) }); err != nil {
		return fmt.Errorf("unmount %s: %w", d.dir, err)
	}
	return d.mount()
}

// fill allocates all free blocks to one file.
func (d *disk) fill() error {
	d.mutex.Lock()
	defer d.mutex.Unlock()
	f, err := os.Create(filepath.Join(d.dir, "filler"))
	if err != nil {
		return err
	}
	defer f.Close()
	for size, step := int64(0), int64(64<<20); step >= 4096; {
		switch err := unix.Fallocate(int(f.Fd()), 0, size, step); err {
		case nil:
			size += step
		case unix.ENOSPC:
			step /= 4
		case unix.EINTR:
		default:
			return fmt.Errorf("fill %s: %w", d.dir, err)
		}
	}
	return f.Sync()
}

// free removes the file that fill created. The removal survives a power cut.
func (d *disk) free() error {
	d.mutex.Lock()
	defer d.mutex.Unlock()
	if err := os.Remove(filepath.Join(d.dir, "filler")); err != nil {
		return err
	}
	dir, err := os.Open(d.dir)
	if err != nil {
		return err
	}
	defer dir.Close()
	return dir.Sync()
}

// probePowerCut verifies that a power cut keeps synced data and loses other data. It makes several attempts, because
// the kernel may write the data back at any time.
func (d *disk) probePowerCut() error {
	path := filepath.Join(d.dir, "probe")
	defer os.Remove(path)
	return retry(10*time.Second, func() error {
		f, err := os.Create(path)
		if err != nil {
			return err
		}
		_, syncedErr := f.WriteString("synced")
		syncErr := f.Sync()
		_, unsyncedErr := f.WriteAt([]byte("cached"), 0)
		if err := errors.Join(syncedErr, syncErr, unsyncedErr, f.Close(), d.cutPower()); err != nil {
			return err
		}
		if content, err := os.ReadFile(path); string(content) != "synced" {
			return errors.Join(err, fmt.Errorf("after a power cut, a file holds %q instead of its synced data", content))
		}
		return nil
	})
}

func (d *disk) probeFreeze() error {
	if err := d.freeze(); err != nil {
		return err
	}
	return d.thaw()
}
