"""aetcd's watcher for table.py, which describes the arguments and output."""

import asyncio
import sys
from urllib.parse import urlsplit

import aetcd


async def watch(number: int, start: asyncio.Event) -> None:
    url, revision = urlsplit(sys.argv[1]), None
    while True:
        # A client logs in only once, and never resumes a watch.
        try:
            async with aetcd.Client(url.hostname, url.port, "app", "app") as client:
                if revision is None:
                    revision = (await client.get(b"key")).header.revision
                    print(number, "ready", flush=True)
                await start.wait()
                async for event in await client.watch(b"key", start_revision=revision + 1):
                    print(number, event.kv.value.decode(), flush=True)
                    revision = event.kv.mod_revision
        except Exception as error:
            print(repr(error), file=sys.stderr)
        print(number, "ended", flush=True)
        await asyncio.sleep(1)


async def main() -> None:
    start = asyncio.Event()
    watches = [asyncio.create_task(watch(number, start)) for number in range(int(sys.argv[2]))]
    await asyncio.to_thread(sys.stdin.readline)
    start.set()
    await asyncio.gather(*watches)


asyncio.run(main())
