-- An enum loses a label and gains one, and columns, an index and a foreign key change.
BEGIN;
CREATE TYPE "Role_new" AS ENUM ('MEMBER', 'ADMIN');
ALTER TABLE "public"."User" ALTER COLUMN "role" DROP DEFAULT;
ALTER TABLE "User" ALTER COLUMN "role" TYPE "Role_new" USING ("role"::text::"Role_new");
ALTER TABLE "User" ALTER COLUMN "roles" TYPE "Role_new"[] USING ("roles"::text::"Role_new"[]);
ALTER TYPE "Role" RENAME TO "Role_old";
ALTER TYPE "Role_new" RENAME TO "Role";
DROP TYPE "public"."Role_old";
ALTER TABLE "User" ALTER COLUMN "role" SET DEFAULT 'MEMBER';
COMMIT;
ALTER TYPE "Role" ADD VALUE 'EDITOR';
ALTER TABLE "Post" DROP CONSTRAINT "Post_authorId_fkey";
ALTER TABLE "User" RENAME COLUMN "fullName" TO "name";
ALTER TABLE "User" ADD COLUMN "balance" DECIMAL(12,2) NOT NULL DEFAULT 0,
ADD COLUMN "settings" JSONB,
ALTER COLUMN "email" SET DATA TYPE VARCHAR(40),
DROP COLUMN "visits",
ADD COLUMN "visits" INTEGER NOT NULL DEFAULT 0;
ALTER TABLE "Post" ALTER COLUMN "views" SET DATA TYPE BIGINT;
ALTER TABLE "Post" ADD CONSTRAINT "Post_authorId_fkey" FOREIGN KEY ("authorId") REFERENCES "User"("id") ON DELETE CASCADE ON UPDATE CASCADE;
ALTER INDEX "User_mail_key" RENAME TO "User_email_key";
