"""An Ethernet switch between TAP devices that delays every frame, because not every kernel has netem.

Arguments: the delay in milliseconds, and the devices. The switch ends when its standard input is closed.
It is written in Python because Node.js cannot call ioctl.
"""
import collections
import fcntl
import os
import select
import struct
import sys
import time

TUNSETIFF, IFF_TAP, IFF_NO_PI = 0x400454CA, 0x0002, 0x1000


def attach(name):
    tap = os.open("/dev/net/tun", os.O_RDWR)
    fcntl.ioctl(tap, TUNSETIFF, struct.pack("16sH22x", name.encode(), IFF_TAP | IFF_NO_PI))
    return tap


delay = int(sys.argv[1]) / 1000
taps = [attach(name) for name in sys.argv[2:]]
tap_of_address = {}
in_flight = collections.deque()

while True:
    wait = max(0, in_flight[0][0] - time.monotonic()) if in_flight else None
    for source in select.select([sys.stdin, *taps], [], [], wait)[0]:
        if source is sys.stdin:
            sys.exit()
        frame = os.read(source, 65536)
        tap_of_address[frame[6:12]] = source
        in_flight.append((time.monotonic() + delay, source, frame))
    while in_flight and in_flight[0][0] <= time.monotonic():
        _, source, frame = in_flight.popleft()
        target = tap_of_address.get(frame[:6])
        for tap in taps:
            if tap != source and target in (None, tap):
                os.write(tap, frame)
