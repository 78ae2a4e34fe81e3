"""The archive says when a trigger or an earlier filter has left messages out."""

from archive import archived, send_all
from harness import case, check, same

TRIGGER = """
CREATE TABLE child () INHERITS (fulmar_messages);
CREATE FUNCTION route() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
  IF NEW.tag = 'keep' THEN RETURN NEW; END IF;
  IF NEW.tag = 'move' THEN INSERT INTO child VALUES (NEW.*); END IF;
  RETURN NULL;
END $$;
CREATE TRIGGER route BEFORE INSERT ON fulmar_messages FOR EACH ROW EXECUTE FUNCTION route();
"""


@case("archive: a row that a trigger drops is rejected, and one that it moves to a child table is stored")
def _(context):
    with archived(context, "--archive.topics=t") as (server, database, archive):
        server.ctl("topic", "create", "t", "--queues", 1)
        archive.run("prepare", json_output=False)
        database.ask(TRIGGER)
        for tag, bodies in (("keep", "ab"), ("drop", "cde"), ("move", "fg")):
            send_all(server, "t", bodies, TAGS=tag)

        archive.once(status=3)

        same(database.bodies(), list("abfg"), "rows")
        same((archive.total("rows"), archive.total("rejected")), (4, 3), "counts")
        same([one["body"] for one in server.receive("%DLQ%fulmar-archive", "g", 3)], list("cde"), "dead letters")


@case("archive: it warns of a changed filter, and works without the right to add the column for that")
def _(context):
    with archived(context, "--archive.topics=t", "--archive.tags=a") as (server, database, archive):
        server.ctl("topic", "create", "t", "--queues", 1)
        for tag in "ba":
            send_all(server, "t", tag, TAGS=tag)
        warned = ["archive_filter_changed" in archive.set(tags=tags).once() for tags in "aa**"]
        same(warned, [False, False, True, False], "warnings")

        database.ask("ALTER TABLE fulmar_messages_sources DROP filter; CREATE USER guest")
        database.ask("GRANT SELECT, INSERT, UPDATE ON ALL TABLES IN SCHEMA public TO guest")
        send_all(server, "t", "c")
        archive.set(database=database.uri.replace("fulmar@", "guest@")).once()
        check("c" in database.bodies(), "the new row")
