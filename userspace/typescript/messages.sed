# Adapts the .proto files before pbjs reads them. Each change is compatible on the wire.

# Events stay serialized inside frames, so that a retry sends the same bytes, and a consumer can offer them.
s/repeated Event events = 1;/repeated bytes events = 1;/

# Early producers may keep their own data in these four fields, so src/event/decode.ts checks them before it uses them.
/Bar bar = 13;/d
s/Extra extra = 12;/bytes extra = 12; bytes bar = 13;/
s/string (cancels|corrects) = /repeated bytes \1 = /
