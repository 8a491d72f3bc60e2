package bed

import (
	"fmt"
	"os"
)

const guests = 3

// startGuests boots the hosts with real kubelets, which change settings of their kernels.
func (b *Bed) startGuests(dir string) {
	check(os.WriteFile("/proc/sys/net/ipv4/ip_forward", []byte("1"), 0)) // of this network namespace
	for n := range guests {
		name := fmt.Sprint("guest", n)
		ip("tuntap add "+name+" mode tap", "link set "+name+" master br0 up", fmt.Sprintf("route add 10.244.%d.0/24 via 10.99.0.1%[1]d", n))
		b.daemon(name, "qemu-system-x86_64", "-accel", "tcg,tb-size=512", "-m", "5G", "-nodefaults", "-display", "none", "-no-reboot",
			"-serial", "stdio", "-kernel", dir+"/kernel", "-initrd", dir+"/initrd",
			"-append", fmt.Sprint("console=ttyS0 quiet mitigations=off nokaslr tsc=reliable panic=1 nowatchdog guest=", n), "-drive", "format=raw,if=virtio,snapshot=on,file="+dir+"/disk",
			"-netdev", "tap,id=net,script=no,downscript=no,ifname="+name, "-device", fmt.Sprint("virtio-net-pci,netdev=net,romfile=,mac=02:00:00:00:01:0", n))
	}
	await("the guests", func() error {
		_, err := Run("", "kubectl", "wait", "--for=condition=Ready", "node/guest0", "node/guest1", "node/guest2")
		return err
	})
}
