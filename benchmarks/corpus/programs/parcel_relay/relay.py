"""A depot hands numbered parcels to a shop, exactly once and in order."""

import json
import os


def replace_file(path, lines):
    with open(path + ".new", "w") as file:
        file.writelines(lines)
        file.flush()
        os.fsync(file.fileno())
    os.replace(path + ".new", path)
    folder = os.open(".", os.O_RDONLY)
    os.fsync(folder)
    os.close(folder)


class Depot:
    def __init__(self, send):
        self.send = send
        self.shipped = 0
        self.confirmed = 0
        if os.path.exists("shipped.log"):
            with open("shipped.log") as file:
                self.shipped = len(file.read())

    def ship(self):
        with open("shipped.log", "a") as file:
            file.write("x")
            file.flush()
            os.fsync(file.fileno())
        self.shipped += 1
        if self.shipped == self.confirmed + 1:
            self.tick()

    def tick(self):
        if self.confirmed == self.shipped:
            return False
        self.send("shop", {"type": "parcel", "number": self.confirmed + 1})
        return True

    def on_message(self, _sender, message):
        if self.confirmed < self.shipped and message["number"] == self.confirmed + 1:
            self.confirmed += 1
            self.tick()


class Shop:
    def __init__(self, send):
        self.send = send
        self.shelf = []
        if os.path.exists("shelf.log"):
            with open("shelf.log") as file:
                records = [line for line in file if line.endswith("\n")]  # a crash can tear the last one
            self.shelf = [json.loads(line) for line in records]
            replace_file("shelf.log", records)  # after a failed sync, a record can be read and yet not be on disk
        self.last = max(self.shelf, default=0)

    def on_message(self, sender, message):
        number = message["number"]
        if number > self.last:
            with open("shelf.log", "a") as file:
                file.write(json.dumps(number) + "\n")
                file.flush()
                os.fsync(file.fileno())
            self.shelf.append(number)
            self.last = number
        self.send(sender, {"type": "receipt", "number": number})
